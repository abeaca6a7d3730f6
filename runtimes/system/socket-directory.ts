/** Reaches the Unix sockets of a directory whose path may be too long for them. */
import { Buffer } from "node:buffer";
import { closeSync, existsSync, mkdtempSync, openSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The limit of macOS; Linux allows four more. Some runtimes silently cut a longer path. */
const PATH_BYTES_MAX = 103;
const DESCRIPTORS = "/proc/self/fd";

export class SocketDirectory {
  readonly #path: string;
  readonly #hasDescriptors: boolean;
  #descriptor: number | null = null;
  /** A temporary directory with a link to this one. */
  #temporary: string | null = null;

  constructor(path: string, hasDescriptors = existsSync(DESCRIPTORS)) {
    this.#path = path;
    this.#hasDescriptors = hasDescriptors;
  }

  /** Valid in this process, and for immediate use. @throws Error if a detour is needed, and cannot be made. */
  pathOf(name: string): string {
    const direct = join(this.#path, name);
    if (Buffer.byteLength(direct) <= PATH_BYTES_MAX) return direct;
    if (!this.#hasDescriptors) return this.#throughLink(name);
    this.#descriptor ??= openSync(this.#path, "r");
    return `${DESCRIPTORS}/${this.#descriptor}/${name}`;
  }

  /** Systems delete old temporary files, so the link is renewed when it is gone. */
  #throughLink(name: string): string {
    try {
      if (this.#temporary === null || !existsSync(join(this.#temporary, "run"))) {
        this.close();
        this.#temporary = mkdtempSync(join(tmpdir(), "gyre-"));
        symlinkSync(this.#path, join(this.#temporary, "run"));
      }
      const path = join(this.#temporary, "run", name);
      if (Buffer.byteLength(path) <= PATH_BYTES_MAX) return path;
      throw new Error("that path is too long as well");
    } catch (cause) {
      throw new Error(
        `${this.#path} is too long for a socket, and a link in ${tmpdir()} does not help ` +
          `(${(cause as Error).message}): set TMPDIR to a short, writable directory`,
        { cause },
      );
    }
  }

  /** Call after its sockets are closed, because a listener removes its file by path. */
  close(): void {
    if (this.#descriptor !== null) closeSync(this.#descriptor);
    if (this.#temporary !== null) rmSync(this.#temporary, { force: true, recursive: true });
    this.#descriptor = null;
    this.#temporary = null;
  }
}
