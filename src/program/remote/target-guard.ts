/** Binds a long command to the cluster and the namespace that it began with. An address alone identifies neither. */
import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import { BULK_SHARE, Pace } from "../../client/operations/pace.ts";
import { CliError } from "../platform/errors.ts";
import type { Platform } from "../platform/platform.ts";
import {
  type BulkTarget,
  type FoundTarget,
  findCluster,
  findTargetAndLimit,
  isOtherCluster,
} from "./bulk-target.ts";
import { timeOf } from "./connection.ts";

/** Never retried. Whatever the command has done so far may be gone, so it must not report success. */
class TargetChangedError extends CliError {}

/** Each call makes one attempt, and throws TargetChangedError or the client's errors. Callers retry it as a whole. */
export interface TargetGuard {
  /** Call it last, before the summary. */
  confirm(): Promise<void>;
  /** Confirms before `request`, so that it is not sent to another target, and after it, before its result is used. */
  run<T>(request: () => Promise<T>): Promise<T>;
}

/** Also leaves the application half of the namespace's rate limit, which each confirmation reads anew. */
export interface PacedGuard extends TargetGuard {
  readonly pace: Pace;
  /** First waits for the turn of a request with this many operations. Default: 1. */
  run<T>(request: () => Promise<T>, operations?: number): Promise<T>;
}

export function guardAndPace(
  { clock }: Pick<Platform, "clock">,
  client: GyreClient,
  found: FoundTarget,
  advice: string,
): PacedGuard {
  let { rateLimit } = found;
  const pace = new Pace(timeOf(clock), BULK_SHARE, () => rateLimit);
  const guard = guardTarget(client, found.target, advice, (now) => {
    rateLimit = now.rateLimit;
  });
  return {
    pace,
    confirm: guard.confirm,
    run: (request, operations = 1) => pace.turn(operations).then(() => guard.run(request)),
  };
}

/** `advice` ends the error message: what the change means for this command, and what to do. */
export function guardTarget(
  client: GyreClient,
  began: BulkTarget,
  advice: string,
  onFound?: (now: FoundTarget) => void,
): TargetGuard {
  const { namespace } = began;
  return guardOf(advice, async () => {
    const found = await findTargetAndLimit(client, namespace).catch((error: unknown) => {
      if (error instanceof GyreError && error.code === "namespace_not_found") return null;
      throw error;
    });
    if (found !== null) onFound?.(found);
    const now = found?.target ?? null;
    const replaced = replacement(began.cluster, now?.cluster ?? (await findCluster(client)));
    if (replaced !== null || now?.namespaceId === began.namespaceId) return replaced;
    const again = now === null ? "" : " and created again";
    return `The namespace ${namespace} was deleted${again} while this command ran`;
  });
}

/** For a command that addresses namespaces by their ids, which a cluster never reuses. */
export function guardCluster(
  client: GyreClient,
  began: string,
  advice: string,
  /** The cluster that a response has named. The server is asked only without it. */
  named: string | null = null,
): TargetGuard {
  return guardOf(advice, async () => replacement(began, named ?? (await findCluster(client))));
}

function replacement(began: string, now: string): string | null {
  if (!isOtherCluster(began, now)) return null;
  return `This command began with the cluster ${began}, but the server now belongs to the cluster ${now}`;
}

function guardOf(advice: string, findChange: () => Promise<string | null>): TargetGuard {
  const confirm = async (): Promise<void> => {
    const change = await findChange();
    if (change !== null) throw new TargetChangedError(`${change}. ${advice}`);
  };
  return {
    confirm,
    run: async (request) => {
      await confirm();
      const result = await request();
      await confirm();
      return result;
    },
  };
}
