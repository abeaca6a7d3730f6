/** The system access that `gyre import` needs to read other stores. Nothing here writes to them. */
import type { SqliteDatabase } from "../../env/sqlite.ts";

export interface PathFacts {
  /** `other` includes pipes and missing files. */
  readonly kind: "folder" | "sqlite" | "other";
  /** Absolute, with symbolic links resolved. */
  readonly realPath: string;
}

export interface FolderEntry {
  readonly name: string;
  /** `other` includes symbolic links. */
  readonly kind: "file" | "folder" | "other";
}

export interface SqliteSnapshot {
  /** All statements see the same state, even while another process writes. */
  readonly database: Pick<SqliteDatabase, "prepare">;
  readonly close: () => Promise<void>;
}

/** Both in PEM. */
export interface ClientCertificate {
  readonly cert: string;
  readonly key: string;
}

export interface RedisServer {
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  readonly clientCertificate?: ClientCertificate | undefined;
}

export type RedisCommand = readonly [name: string, ...args: (string | Uint8Array)[]];

export interface RedisConnection {
  /**
   * Pipelines the commands. Each reply is bytes, a number, null, an array of those, or an Error that the server sent.
   * @throws Error if the connection fails or times out; CliError if the replies are too large. It is then unusable.
   */
  send(commands: readonly RedisCommand[]): Promise<readonly unknown[]>;
  close(): void;
}

export interface SourceAccess {
  /** Never rejects, and consumes nothing from a pipe. */
  inspect(path: string): Promise<PathFacts>;
  listFolder(path: string): Promise<readonly FolderEntry[]>;
  readFile(path: string): Promise<Uint8Array>;
  openSqlite(path: string): Promise<SqliteSnapshot>;
  /** Sends no command of its own. @throws CliError (usage) if the client certificate or its key is unusable. */
  connectRedis(server: RedisServer): Promise<RedisConnection>;
}
