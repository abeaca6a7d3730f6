/** Other ways to ask the running servers of bench/peers.ts: with another guarantee, or at another member. */
import type { Store } from "./peers-stores.ts";
import { isLeader } from "./regions/stores.ts";
import { createNamespace } from "./usual.ts";

/** Measured only with small values at full speed. */
export interface Variant extends Store {
  readonly isForGetsOnly?: true;
}

/** Atomic keys are linearizable, like etcd's. One replica may be stale, like etcd's serializable get. */
export function variantsOfGyre(store: Store): Variant[] {
  return [
    {
      ...store,
      title: `${store.title}, atomic keys`,
      path: "/v1/kv/atomic/key-{n}",
      prepare: () => createNamespace(store.servers, "atomic", { kind: "atomic" }),
    },
    {
      ...store,
      title: `${store.title}, consistency=one`,
      path: `${store.path}?consistency=one`,
      isForGetsOnly: true,
    },
  ];
}

/** Asking only the leader saves the followers' forwarding, and leaves all clients to one server. */
export function variantsOfEtcd(store: Store): Variant[] {
  const leaderPorts = async (): Promise<number[]> => {
    for (const { port } of store.servers) if (await isLeader(port)) return [port];
    throw new Error(`${store.title} has no leader`);
  };
  return [
    { ...store, title: `${store.title}, at the leader only`, choosePorts: leaderPorts },
    {
      ...store,
      title: `${store.title}, serializable`,
      wire: "etcd-serializable",
      isForGetsOnly: true,
    },
  ];
}
