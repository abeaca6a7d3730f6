/** The phase before the faults: forms the cluster, creates its namespaces and finds each key's owners. */

import type { NamespaceKind } from "../../src/core/layout/namespace-kind.ts";
import { urlOf } from "./client-call.ts";
import type { NamespaceOptions } from "./options.ts";
import { RULED_SPACE } from "./partition-keys.ts";
import { peerUrlOf } from "./sim-network.ts";
import type { World } from "./world.ts";

export const FORM_LIMIT_MS = 60_000;
const NAMESPACE_LIMIT_MS = 30_000;

export async function formCluster(world: World): Promise<void> {
  for (const node of world.present) world.boot(node.index);
  await untilReady(world, FORM_LIMIT_MS);
  const { namespace, kinds, partitionKeys } = world.options;
  if (partitionKeys && kinds === undefined) await makeNamespace(world, { name: RULED_SPACE });
  if (namespace !== null) await makeNamespace(world, namespace);
  if (kinds?.atomicKeys) {
    const isEnabled = kinds.transactions && kinds.transactions.enabledAfterMs === undefined;
    await makeNamespace(world, {
      name: "atomic",
      kind: "atomic",
      ...(isEnabled && { transactions: true }),
    });
  }
  if (kinds?.counterKeys) {
    const { windowSeconds } = kinds;
    await makeNamespace(world, { name: "counters", kind: "counters", windowSeconds });
  }
  await learnOwners(world);
}

export async function untilReady(world: World, limitMs: number, pollMs = 250): Promise<void> {
  const endMs = world.nowMs + limitMs;
  for (;;) {
    const responses = await Promise.all(
      world.present.map((node) => ask(world, node.index, "/readyz").catch(() => null)),
    );
    if (responses.every((response) => response?.status === 200)) return;
    if (world.nowMs >= endMs) {
      const late = responses.flatMap((response, at) =>
        response?.status === 200 ? [] : [world.present[at]?.index],
      );
      throw new Error(`nodes ${late.join(" ")} were not ready in time`);
    }
    redirectStranded(world);
    await world.clock.run(world.nowMs + pollMs);
  }
}

/** Restarts a joining node with new `--join` addresses if all of its old ones have left, as its log advises. */
function redirectStranded(world: World): void {
  const urls = world.present.map(({ index }) => peerUrlOf(index));
  for (const { index, join } of world.present) {
    if (world.ring?.versionOf(index) !== 0 || join.some((url) => urls.includes(url))) continue;
    world.crash(index);
    world.boot(index);
  }
}

function ask(world: World, node: number, path: string, init?: RequestInit): Promise<Response> {
  const running = world.node(node).process?.node;
  if (running === undefined || running === null) throw new Error(`node ${node} does not run`);
  return Promise.resolve(running.fetch(new Request(urlOf(node, path, ""), init)));
}

/** Runs the world until the node has answered. */
export async function askAndWait(
  world: World,
  node: number,
  path: string,
  init?: RequestInit,
): Promise<Readonly<Record<string, unknown>> & { readonly status: number }> {
  let found: (Record<string, unknown> & { readonly status: number }) | null = null;
  let failure: unknown = null;
  ask(world, node, path, init).then(
    async (response) => {
      const body = response.status === 204 ? {} : ((await response.json()) as object);
      found = { ...body, status: response.status };
    },
    (error: unknown) => {
      failure = error;
    },
  );
  await world.clock.runUntil(() => found !== null || failure !== null, 20_000, path);
  if (found === null) throw new Error(`${path} got no response: ${failure}`);
  return found;
}

/** Creates a namespace with the partition keys of the world, and waits until all nodes know it. */
async function makeNamespace(
  world: World,
  namespace:
    | NamespaceOptions
    | ({ readonly name: string; readonly transactions?: true } & Partial<NamespaceKind>),
): Promise<void> {
  const { name, ...settings } = namespace;
  const path = `/v1/namespaces/${name}`;
  const body = JSON.stringify({ ...settings, partitionKey: world.options.partitionKeys?.rule });
  const endMs = world.nowMs + NAMESPACE_LIMIT_MS;
  for (const node of world.present) {
    for (;;) {
      const found =
        node.index === 0
          ? await askAndWait(world, 0, path, { method: "PUT", body })
          : await askAndWait(world, node.index, path);
      const isKnown =
        !("strict" in settings) ||
        (found["strict"] === settings.strict && found["conflict"] === settings.conflict);
      if (found.status < 300 && isKnown) {
        for (const key of world.ledger.keys.values()) {
          if (key.space === name) key.namespace = found["id"] as number;
        }
        break;
      }
      if (world.nowMs >= endMs) throw new Error(`namespace ${name} was not made: ${found.status}`);
      await world.clock.run(world.nowMs + 250);
    }
  }
}

async function learnOwners(world: World): Promise<void> {
  // Rebalancing worlds read the owners from each layout (ring/ring-book.ts).
  if (world.ring !== null) return world.ring.placeKeys();
  for (const key of world.ledger.keys.values()) {
    const found = await askAndWait(world, 0, `/v1/cluster/explain/${key.space}/${key.name}`);
    const owners = found["owners"] as readonly { readonly id: string }[];
    key.owners = owners.map(({ id }) => world.nodes.findIndex((node) => node.id === id));
  }
}

/** Lists, for each node, the members that it does not consider up. */
export async function membersNotUp(world: World): Promise<string[]> {
  const notUp: string[] = [];
  for (const node of world.present) {
    const found = await askAndWait(world, node.index, "/v1/cluster");
    // A node that has just started may have to learn the valid access tokens first (seed 3119).
    if (found.status !== 200) {
      notUp.push(`all at ${node.index}, which returns ${found.status}`);
      continue;
    }
    const members = found["nodes"] as readonly { readonly id: string; readonly state: string }[];
    for (const { id, state } of members) {
      if (state === "up") continue;
      notUp.push(`${world.nodes.findIndex((other) => other.id === id)} at ${node.index}`);
    }
  }
  return notUp;
}
