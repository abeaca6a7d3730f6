import type { Hasher } from "../core/base/hasher.ts";
import type { Clock, DeadlineClock, MachineClock } from "./clock.ts";
import type { Crypto } from "./crypto.ts";
import type { Logger } from "./logger.ts";
import type { Random } from "./random.ts";
import type { Transport } from "./transport.ts";

/** A node's injected environment: its only access to the outside world. */
export interface Env<Time extends Clock = MachineClock> {
  readonly clock: Time;
  readonly random: Random;
  readonly crypto: Crypto;
  readonly hasher: Hasher;
  readonly logger: Logger;
  readonly transport: Transport;
  /**
   * Exits immediately without responding, because durability is unknown or an invariant is broken. Never returns: the
   * simulator crashes the node and throws.
   */
  readonly failStop: (reason: string, cause?: unknown) => never;
}

/** For code that waits for other nodes or checks the age of their messages. */
export type DeadlineEnv = Env<DeadlineClock>;

/** A cause for `failStop` after which the node should stay down, because it might start on an empty directory. */
export const PATH_REPLACED = "the data directory was replaced";
/** A cause for `failStop` that the next start removes, and that needs no decision of an operator. */
export const RESTART_DUE = "the database must be opened again";
