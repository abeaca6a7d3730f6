/**
 * Checks each request of a client from `with` before it is sent. A request must say which keys it is about, so a method
 * that knows nothing of the prefix fails, and reaches no other key.
 */
import { cannotUse } from "../contract/checks.ts";
import type { Outgoing, Requester } from "../transport/request.ts";

/** What a client may reach. */
export interface Bounds {
  readonly namespace: string;
  /** Empty if there is none. */
  readonly prefix: string;
  /** `with` has named the namespace, so no call may name another. */
  readonly isNamespaceFixed?: boolean;
}

/** Settings hold no keys. Locks, limiters and adapters look them up, as any token of the namespace may. */
const SETTINGS = /^\/v1\/namespaces\/[^/?]+$/;

/** Its `send` rejects with TypeError for a request that is not within the bounds. */
export function confine(requester: Requester, bounds: Bounds): Requester {
  return {
    send: async (request) => {
      checkRequest(bounds, request);
      return await requester.send(request);
    },
  };
}

function checkRequest(bounds: Bounds, request: Outgoing): void {
  const { kind, method, target, subject = request.reads } = request;
  if (kind === "lookup" && method === "GET" && SETTINGS.test(target)) return;
  if (!(kind && subject?.keys.every((key) => key.startsWith(bounds.prefix))))
    throw cannotUse("send or administration with a client from with(): use that of createClient");
  checkReachable(bounds, subject.namespace);
}

/** @throws TypeError */
export function checkReachable(bounds: Bounds, namespace: string): void {
  if (bounds.isNamespaceFixed && namespace !== bounds.namespace)
    throw cannotUse(
      `the namespace ${JSON.stringify(namespace)}: with() has confined this client to ${JSON.stringify(bounds.namespace)}. For several namespaces, give with() only the prefix`,
    );
}
