import { bytesToHex } from "../../core/base/bytes.ts";
import { parseNodeId } from "../../core/base/ids.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import type { Files } from "../../env/files.ts";
import { attempt, DataDirectoryError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { decodeIdentity, encodeIdentity, type Identity } from "./identity.ts";

type Options = Pick<DataDirectoryOptions, "path" | "files" | "random" | "clock" | "logger">;

export const IDENTITY_FILES = ["identity.json", "identity.copy.json"] as const;

export type FoundIdentity =
  | { readonly state: "whole"; readonly identity: Identity }
  | { readonly state: "missing" }
  | { readonly state: "damaged"; readonly reason: string };

/**
 * The identity of a data directory. It is stored twice, because without it the node can neither rejoin its cluster nor
 * claim its database. The files are written whole and in order. A damaged or missing one is restored from the other.
 * @throws DataDirectoryError
 */
export class IdentityFile {
  readonly #options: Options;
  #identity: Identity;
  #isWritten = true;

  constructor(options: Options) {
    this.#options = options;
    const [first, copy] = IDENTITY_FILES.map((name) =>
      findIdentity(options.files, `${options.path}/${name}`),
    ) as [FoundIdentity, FoundIdentity];
    if (first.state === "missing" && copy.state === "missing") {
      this.#identity = this.#makeNew();
    } else {
      this.#identity = this.#choose(first, copy);
    }
  }

  get identity(): Identity {
    return this.#identity;
  }

  /** False after a failed write, when one of the files may differ from `identity`. */
  get isWritten(): boolean {
    return this.#isWritten;
  }

  /** Durable when it returns. A failure leaves `identity` unchanged, so that a retry is not skipped as redundant. */
  save(changes: Partial<Identity>): void {
    const identity = { ...this.#identity, ...changes };
    const { path, files } = this.#options;
    const bytes = encodeIdentity(identity);
    this.#isWritten = false;
    for (const name of IDENTITY_FILES) {
      const file = `${path}/${name}`;
      attempt(`write ${file}`, "Free some disk space, and make the directory writable.", () =>
        files.write(file, bytes),
      );
    }
    this.#identity = identity;
    this.#isWritten = true;
  }

  #choose(first: FoundIdentity, copy: FoundIdentity): Identity {
    const { path, logger } = this.#options;
    if (first.state === "whole") {
      if (copy.state !== "whole") {
        logger.warn("identity-repaired", { file: `${path}/${IDENTITY_FILES[1]}`, was: copy.state });
        return first.identity;
      }
      // If someone replaced the first file with an older one, the node must not go back to that state.
      return copy.identity.boots > first.identity.boots ? copy.identity : first.identity;
    }
    if (copy.state === "whole") {
      logger.warn("identity-repaired", { file: `${path}/${IDENTITY_FILES[0]}`, was: first.state });
      // The first file may have been one start ahead, and a boot count must never be reused.
      return { ...copy.identity, boots: copy.identity.boots + 1 };
    }
    const reason = [first, copy].find((found) => found.state === "damaged");
    throw new DataDirectoryError(
      `Cannot parse ${path}/${IDENTITY_FILES[0]}: ${reason?.state === "damaged" ? reason.reason : ""}. ` +
        restoreAdvice(path),
    );
  }

  #makeNew(): Identity {
    const { path, files, random, clock } = this.#options;
    if (files.exists(`${path}/gyre.db`)) {
      throw new DataDirectoryError(
        `Cannot open data directory ${path}: it has a database but no identity.json. ` +
          restoreAdvice(path),
      );
    }
    this.#identity = {
      nodeId: parseNodeId(bytesToHex(random.bytes(16))),
      clusterId: undefined,
      createdAtMs: Math.floor(clock.wallMs()),
      boots: 0,
      database: "none",
    };
    this.save({});
    return this.#identity;
  }
}

/** An interrupted restore leaves such a directory too, and backups contain no identity file. */
function restoreAdvice(path: string): string {
  return (
    `Move its files elsewhere and run \`gyre restore BACKUP --data ${shellWord(path)}\` (again); ` +
    "to start as a new, empty node, use an empty directory."
  );
}

/** @throws DataDirectoryError if the file cannot be read. */
export function findIdentity(files: Files, file: string): FoundIdentity {
  const bytes = attempt(`read ${file}`, "Make it readable for this user.", () => files.read(file));
  if (bytes === undefined) return { state: "missing" };
  try {
    return { state: "whole", identity: decodeIdentity(bytes) };
  } catch (error) {
    return { state: "damaged", reason: error instanceof Error ? error.message : String(error) };
  }
}
