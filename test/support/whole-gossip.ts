/** Gossip without heartbeats, as the reference that gossip with them must equal. */
import { GossipCompression } from "../../src/cluster/members/gossip-compression.ts";

/** While `run` lasts, every request has whole entries only, and so has its response. */
export async function withWholeEntries<T>(run: () => Promise<T>): Promise<T> {
  const { prototype } = GossipCompression;
  const { request } = prototype;
  prototype.request = (_to, entries) => ({ entries });
  try {
    return await run();
  } finally {
    prototype.request = request;
  }
}
