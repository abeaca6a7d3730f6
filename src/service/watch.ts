/** Opens a watch: checks its rights and options, and translates its end. */
import { mayList, mayUseKey, type Permit } from "../core/access/permit.ts";
import { isKeyTooLong } from "../core/base/key-rules.ts";
import {
  KEY_BYTES_MAX,
  WATCH_BEAT_SECONDS_DEFAULT,
  WATCH_BEAT_SECONDS_MAX,
} from "../core/base/limits.ts";
import type { WatchEnd, WatchHandle, WatchRequest } from "../replication/watch/events.ts";
import { decodeId, type WatchId } from "../replication/watch/position.ts";
import { boundsOf, type Subject } from "../replication/watch/subscriptions.ts";
import type { ServiceParts } from "./deps.ts";
import { visibleEvent } from "./hidden-totals.ts";
import type { WatchInput } from "./inputs.ts";
import { allowKey, forbidden } from "./permissions.ts";
import { invalid, namespaceNotFound, notFormed, notReady, overloaded, Refusal } from "./refusal.ts";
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
export async function prepareWatch(
  parts: ServiceParts,
  permit: Permit,
  input: WatchInput,
): Promise<Watch> {
  const { namespace, startedMs } = input;
  const subject = subjectOf(input);
  const withValues = input.values ?? false;
  demandRights(permit, namespace, subject, withValues);
  const beatSeconds = input.beatSeconds ?? WATCH_BEAT_SECONDS_DEFAULT;
  checkCount("beat", beatSeconds, WATCH_BEAT_SECONDS_MAX);
  const options = {
    withState: input.state ?? false,
    withExpiries: input.expiries ?? true,
    resumeFrom: idOf(parts, input.lastEventId ?? ""),
  };
  const { entry } = await findNamespace(parts, namespace);
  if (parts.membership.layout()?.document.formed !== true) throw notFormed();
  const beatMs = beatSeconds * 1000;
  const request = { namespace: entry, subject, withValues, beatMs, startedMs, ...options };
  let allowed = permit;
  return {
    kind: "watch",
    authorize: (current) => {
      if (current !== allowed) demandRights(current, namespace, subject, withValues);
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

function open(
  { watches }: ServiceParts,
  request: WatchRequest,
  onEnd: (why: Refusal | null) => void,
): WatchHandle {
  const { name } = request.namespace;
  const opened = watches.open(request, (why) =>
    onEnd(why === null ? null : refusalOfEnd(why, name)),
  );
  if (typeof opened !== "string") return opened;
  if (opened !== "full") throw refusalOfEnd(opened, name);
  throw overloaded(
    "This node has reached its limit of watchers, or of watched namespaces: use another node",
  );
}

function subjectOf({ key = null, prefix = null }: WatchInput): Subject {
  if (key !== null) {
    if (prefix !== null) throw invalid("key= and prefix= are both given: want one of them");
    return { text: key, isPrefix: false };
  }
  if (!isKeyTooLong(prefix ?? "")) return { text: prefix ?? "", isPrefix: true };
  throw invalid(`Cannot take prefix=: it is longer than a key, ${KEY_BYTES_MAX} bytes`);
}

function demandRights(
  permit: Permit,
  namespace: string,
  subject: Subject,
  withValues: boolean,
): void {
  if (!subject.isPrefix) {
    allowKey(permit, "read", namespace, subject.text);
    return;
  }
  const where = `for the whole prefix in the namespace "${namespace.slice(0, 63)}" (use the token's prefix)`;
  const { start, end } = boundsOf(subject);
  if (!mayList(permit, namespace, start, end)) throw forbidden(permit, "list", where);
  // A grant that covers the prefix as a key covers every key that begins with it.
  if (withValues && !mayUseKey(permit, "read", namespace, subject.text)) {
    throw forbidden(permit, "read", where);
  }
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
