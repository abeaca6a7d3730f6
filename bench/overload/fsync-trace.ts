/** Runs servers under strace, which delays their fsyncs and records how long the real ones took. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

/** The thread, the time in seconds since 1970, the call or its resumed end, and the duration in seconds. */
const FSYNC_LINE = /^\d+ +([\d.]+) (?:<\.\.\. )?f(?:data)?sync.*<([\d.]+)>$/gm;

export class FsyncTrace {
  readonly #strace: string;
  /** In memory, because a server waits while its strace writes. */
  readonly #folder = mkdtempSync("/dev/shm/gyre-fsyncs-");

  constructor(strace: string) {
    this.#strace = strace;
    process.once("exit", () => rmSync(this.#folder, { recursive: true, force: true }));
  }

  /** The command to put in front of a server. */
  wrapper(server: number, delayMs: number): string[] {
    const inject = delayMs === 0 ? [] : [`--inject=fsync,fdatasync:delay_exit=${delayMs * 1000}`];
    return [
      // With -D the server remains our child, and strace ends with it.
      ...[this.#strace, "-D", "-f", "-qq", "--seccomp-bpf"],
      ...["-ttt", "-T", "-o", this.#fileOf(server)],
      // strace stops a new thread at every system call until it has made a traced one. Threads of glibc and Go begin
      // with the last two.
      "--trace=fsync,fdatasync,set_robust_list,sigaltstack",
      ...inject,
    ];
  }

  /** The server's slowest fsync since a time of the wall clock, without the added delay. 0 if it has made none. */
  slowestMs(server: number, sinceMs: number): number {
    let slowestMs = 0;
    for (const [, at, took] of readFileSync(this.#fileOf(server), "utf8").matchAll(FSYNC_LINE)) {
      if (Number(at) * 1000 >= sinceMs) slowestMs = Math.max(slowestMs, Number(took) * 1000);
    }
    return slowestMs;
  }

  #fileOf(server: number): string {
    return join(this.#folder, String(server));
  }
}
