import process from "node:process";
import { type Env, PATH_REPLACED } from "../../src/env/env.ts";
import type { Logger } from "../../src/env/logger.ts";
import { systemClock } from "./system-clock.ts";
import { systemCrypto } from "./system-crypto.ts";
import { createSystemHasher } from "./system-hasher.ts";
import { createSystemRandom } from "./system-random.ts";

/** EX_SOFTWARE of sysexits.h. */
const FAIL_STOP_EXIT_CODE = 70;

/** The real Env, without the transport, which depends on the runtime. */
export async function createSystemEnv(logger: Logger): Promise<Omit<Env, "transport">> {
  return {
    clock: systemClock,
    random: createSystemRandom(),
    crypto: systemCrypto,
    hasher: await createSystemHasher(),
    logger,
    failStop: (reason, cause) => failStop(logger, reason, cause),
  };
}

/**
 * Kills this process with SIGKILL. A normal exit would run the drivers' exit hooks, which checkpoint the database, and
 * nothing may be written after a failed fsync.
 */
function failStop(logger: Logger, reason: string, cause: unknown): never {
  logger.error("fail-stop", { reason, cause: describe(cause) });
  logger.flush?.();
  try {
    // This signal is as abrupt, and tells deploy/gyre.service not to restart the node.
    if (cause === PATH_REPLACED && process.platform === "linux")
      process.kill(process.pid, "SIGALRM");
    process.kill(process.pid, "SIGKILL");
  } catch {
    // Deno may lack the permission to send signals. Fall back to a normal exit.
  }
  process.exit(FAIL_STOP_EXIT_CODE);
}

function describe(cause: unknown): string | undefined {
  if (cause === undefined) return undefined;
  return cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
}
