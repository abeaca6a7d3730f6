import { type Env, RESTART_DUE } from "../../src/env/env.ts";
import type { Logger } from "../../src/env/logger.ts";
import { endAbruptly } from "./exit.ts";
import { systemClock } from "./system-clock.ts";
import { systemCrypto } from "./system-crypto.ts";
import { createSystemHasher } from "./system-hasher.ts";
import { createSystemRandom } from "./system-random.ts";

/** The real Env, without the transport, which depends on the runtime. `restart` may replace the process. */
export async function createSystemEnv(
  logger: Logger,
  restart?: () => void,
): Promise<Omit<Env, "transport">> {
  return {
    clock: systemClock,
    random: createSystemRandom(),
    crypto: systemCrypto,
    hasher: await createSystemHasher(),
    logger,
    failStop: (reason, cause) => failStop(logger, reason, cause, restart),
  };
}

function failStop(logger: Logger, reason: string, cause: unknown, restart?: () => void): never {
  try {
    logger.error("fail-stop", { reason, cause: describe(cause) });
    logger.flush?.();
  } catch {
    // The log may be on the disk that has failed, and the node must stop all the same.
  }
  if (cause === RESTART_DUE) restart?.();
  endAbruptly(cause);
}

function describe(cause: unknown): string | undefined {
  if (cause === undefined) return undefined;
  return cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
}
