/**
 * A host library makes and compares its times with `Date`. A node's times belong to the client's clock, which
 * is another one in a test store. So a host's expiry becomes a TTL by `Date`, and a node's expiry is converted here.
 */
import type { GyreClient } from "../../client/contract/types.ts";
import { worldOf } from "../../client/coordination/algorithm.ts";

/** The same moment on the clock of `Date`. `expires` is a node's, in Unix seconds. */
export function hostDateOf(client: GyreClient, expires: number): Date {
  const { wallMs } = worldOf(client);
  const offsetMs = wallMs ? Date.now() - wallMs() : 0;
  return new Date(Math.round(expires * 1000 + offsetMs));
}
