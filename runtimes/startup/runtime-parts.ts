import type { Logger } from "../../src/env/logger.ts";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import type { ClientListenOptions, Listener, PeerListenOptions } from "../http-server/listener.ts";
import type { DriverOptions } from "../sqlite/sqlite-connection.ts";

/** The parts of a node that differ between runtimes. */
export interface RuntimeParts {
  /** Such as `node 26.15.1`. */
  readonly name: string;
  /** `logger` is told if the usual driver does not load, and another takes its place. */
  loadSqlite(options?: DriverOptions & { readonly logger?: Logger }): Promise<SqliteDriver>;
  listenClient(options: ClientListenOptions): Promise<Listener>;
  listenPeer(options: PeerListenOptions): Promise<Listener>;
}
