/** Opens a watch: checks its options, and translates its end. */
import type { Permit } from "../core/access/permit.ts";
import { isKeyTooLong } from "../core/base/key-rules.ts";
import {
  CHANGES_PAGE_ROWS_MAX,
  KEY_BYTES_MAX,
  WATCH_BEAT_SECONDS_DEFAULT,
  WATCH_BEAT_SECONDS_MAX,
} from "../core/base/limits.ts";
import type { WatchEnd, WatchHandle, WatchRequest } from "../replication/watch/events.ts";
import { decodeId, type WatchId } from "../replication/watch/position.ts";
import { scanCost } from "./admission/work-classes.ts";
import type { Running } from "./entry.ts";
import { visibleEvent } from "./hidden-totals.ts";
import type { WatchInput } from "./inputs.ts";
import type { WatchOperation } from "./operation.ts";
import type { ServiceParts } from "./parts.ts";
import { authorize } from "./permissions.ts";
import {
  invalid,
  namespaceNotFound,
  namespaceRestoring,
  notFormed,
  notReady,
  overloaded,
  Refusal,
} from "./refusal.ts";
import { checkCount, findNamespace } from "./targets.ts";

/** A watch that has passed every check. It costs nothing until it is opened. */
export interface Watch {
  readonly kind: "watch";
  /** An interface calls this with the current permit before it sends events. @throws Refusal */
  authorize(permit: Permit): void;
  /** As Watches.open. The end has no refusal when the connection has only reached its age limit. @throws Refusal */
  open(onEnd: (why: Refusal | null) => void): WatchHandle;
}

/** @throws Refusal */
export function watchOperation(permit: Permit, input: WatchInput): WatchOperation {
  const { namespace, key = null, prefix = null } = input;
  if (key !== null && prefix !== null) {
    throw invalid("key= and prefix= are both given: want one of them");
  }
  if (isKeyTooLong(prefix ?? "")) {
    throw invalid(`Cannot take prefix=: it is longer than a key, ${KEY_BYTES_MAX} bytes`);
  }
  const withValues = input.values ?? false;
  return { kind: "watch", permit, namespace, key, prefix: prefix ?? "", withValues, client: input };
}

/** @throws Refusal */
export async function prepareWatch(
  parts: ServiceParts,
  { operation }: Running<WatchOperation>,
  input: WatchInput,
): Promise<Watch> {
  const { permit, namespace, key, prefix, withValues } = operation;
  const { startedMs } = input;
  const subject = { text: key ?? prefix, isPrefix: key === null };
  const beatSeconds = input.beatSeconds ?? WATCH_BEAT_SECONDS_DEFAULT;
  checkCount("beat", beatSeconds, WATCH_BEAT_SECONDS_MAX);
  const options = {
    withState: input.state ?? false,
    omitsDead: subject.isPrefix && input.omitDeleted === true,
    withExpiries: input.expiries ?? true,
    resumeFrom: idOf(parts, input.lastEventId ?? ""),
  };
  const { entry } = await findNamespace(parts, permit, namespace);
  if (parts.membership.layout()?.document.formed !== true) throw notFormed();
  const beatMs = beatSeconds * 1000;
  const pace = pacerOf(parts, operation);
  const request = { namespace: entry, subject, withValues, beatMs, startedMs, pace, ...options };
  let allowed = permit;
  return {
    kind: "watch",
    authorize: (current) => {
      if (current !== allowed) authorize({ ...operation, permit: current });
      allowed = current;
    },
    open: (onEnd) => {
      const handle = open(parts, request, onEnd);
      if (entry.kind !== "counters") return handle;
      return {
        whenReady: (onReady) => handle.whenReady(onReady),
        take: () => handle.take().map((event) => visibleEvent(parts, allowed, entry, event)),
        close: () => handle.close(),
      };
    },
  };
}

function pacerOf(
  { entry }: ServiceParts,
  { namespace, permit, key }: WatchOperation,
): NonNullable<WatchRequest["pace"]> {
  const rows = key === null ? CHANGES_PAGE_ROWS_MAX : 1;
  const demand = {
    workClass: "scan",
    cost: scanCost(rows),
    namespace,
    tokenId: permit.id,
  } as const;
  return (isVoid, page) =>
    entry.pace(demand, isVoid, async (ticket) => {
      const keys = await page();
      if (key === null) ticket?.tenant.noteFill(keys / rows);
    });
}

function open(
  { watches, entry }: ServiceParts,
  request: WatchRequest,
  onEnd: (why: Refusal | null) => void,
): WatchHandle {
  const { name } = request.namespace;
  const opened = watches.open(request, (why) =>
    onEnd(why === null ? null : refusalOfEnd(why, name)),
  );
  if (typeof opened !== "string") return opened;
  if (opened !== "full") throw refusalOfEnd(opened, name);
  entry.noteOverloaded(name);
  throw overloaded(
    "This node has reached its limit of watchers, or of watched namespaces: use another node",
  );
}

/** An empty id is none, as after a reset. */
function idOf({ env }: ServiceParts, text: string): WatchId | null {
  if (text === "") return null;
  const id = decodeId(env.hasher, text);
  if (id !== null) return id;
  throw invalid(
    "Cannot read the last event id: want the whole id of a `sync` event. Omit it to start over",
  );
}

function refusalOfEnd(why: WatchEnd, namespace: string): Refusal {
  const resume = "Resume with the last event id";
  switch (why) {
    case "namespace-deleted":
      return namespaceNotFound(namespace);
    case "namespace-renewed":
      return notReady(`The namespace "${namespace}" was deleted and recreated. Watch it again`);
    case "namespace-closed":
      return namespaceRestoring(namespace);
    case "no-majority":
      return new Refusal(
        "quorum_not_reached",
        `The watch makes no progress: some shard has no majority of owners that respond and support watch. ${resume}, at another node if possible`,
        { indeterminate: false },
      );
    case "too-slow":
      return overloaded(`The watch was ended because its reader is too slow. ${resume}`);
    case "failed":
      return notReady(`The node hit a bug, and logged it as watch-failed. ${resume}`);
    case "stopping":
      return notReady(`This node is stopping. ${resume} at another node`);
  }
}
