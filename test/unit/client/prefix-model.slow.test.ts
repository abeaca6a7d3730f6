/** `count` and `deleteAll` on three whole nodes, against a plain model: a map of the keys. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import * as fc from "fast-check";
import type { GyreClient } from "../../../src/client/client.ts";
import { createFakePlatform } from "../../support/cli-platform.ts";
import { ClientCluster } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";
import { LIVE_SECRET } from "../../support/live-cluster.ts";

const RIGHTS = { all: "admin", blind: "list,write", lister: "list" };
/** Long enough for a write to reach every replica, and for a short TTL to end. */
const SETTLE_MS = 100;

const text = (maxLength: number) =>
  fc.string({ unit: fc.constantFrom("a", ":", "\uff5e", "😀"), maxLength });
/** A `raced` key has a value, and a newer delete that has not seen it. */
const state = fc.constantFrom("live", "live", "deleted", "expired", "siblings", "raced", "large");
const scenario = fc.record({
  keys: fc.uniqueArray(fc.tuple(text(3), state), {
    selector: ([key]) => key,
    minLength: 6,
    maxLength: 16,
  }),
  prefix: fc.constantFrom("", "", "a", ":", "😀"),
  start: fc.option(text(1), { nil: undefined, freq: 2 }),
  end: fc.option(fc.constantFrom("a:", "\uff5e", "😀a"), { nil: undefined, freq: 2 }),
  conflict: fc.constantFrom(undefined, "siblings" as const),
  rights: fc.constantFrom("all", "blind", "blind", "lister"),
  inSession: fc.boolean(),
  node: fc.nat(2),
  pageKeys: fc.integer({ min: 1, max: 5 }),
  /** What another client does meanwhile. */
  rivals: fc.array(fc.record({ key: text(2), atMs: fc.nat(60), deletes: fc.boolean() }), {
    maxLength: 3,
  }),
});
type Scenario = typeof scenario extends fc.Arbitrary<infer T> ? T : never;
type State = Scenario["keys"][number][1];

let cluster: ClientCluster;
const tokens: Record<string, string> = {};
let runs = 0;

beforeAll(async () => {
  cluster = await ClientCluster.start();
  await cluster.run(async () => {
    const partitionKey = { delimiter: ":", depth: 2 };
    await cluster.client().createNamespace("partitioned", { partitionKey });
    const { clock, live } = cluster.nodes;
    for (const [name, allow] of Object.entries(RIGHTS)) {
      const platform = Object.assign(createFakePlatform(), { clock });
      platform.servers.set(live.url, live.server);
      await platform.files.writeText("secret", LIVE_SECRET);
      const grant = ["--allow", allow, ...(name === "all" ? [] : ["--namespace", "*"])];
      await platform.run("token", "create", ...grant, "--cluster-secret-file", "secret");
      tokens[name] = platform.outText().trim();
      expect(tokens[name] || platform.errText()).toMatch(/^gyre_/);
    }
    await cluster.sleep(2_000);
  });
});
afterAll(() => cluster.stop());

function write(client: GyreClient, key: string): Promise<unknown> {
  return client.namespace === "counters" ? client.add(key) : client.put(key, "v");
}

/** Returns the state that the key has then: only plain keys can have them all. */
async function prepare(client: GyreClient, key: string, wanted: State): Promise<State> {
  const isPlain = !["atomic", "counters"].includes(client.namespace);
  if (wanted === "expired" && client.namespace !== "counters") {
    await client.put(key, "v", { ttl: 0.05 });
    return wanted;
  }
  const { context = null } = (await write(client, key)) as { context?: string };
  if (wanted === "deleted") await client.delete(key);
  else if (!isPlain) return "live";
  if (wanted === "large") await client.put(key, new Uint8Array(300_000));
  if (wanted === "siblings" || wanted === "raced") await client.put(key, "1", { context });
  if (wanted === "siblings") await client.put(key, "2", { context });
  if (wanted === "raced") await client.delete(key, { context });
  return wanted;
}

/** A client whose lists have short pages, as a node's may be. */
function clientOf(namespace: string, { node, rights, pageKeys, inSession }: Scenario): GyreClient {
  const client = cluster.client(node, { namespace, token: tokens[rights] });
  client.intercept = ({ target, headers }, deliver) =>
    target.startsWith("/v1/keys/") && !target.includes("count=true")
      ? cluster.nodes.live.fetch(`${target}&limit=${pageKeys}`, { headers }, node)
      : deliver();
  return inSession ? client.session() : client;
}

async function check(namespace: string, given: Scenario): Promise<void> {
  const root = `${runs++}:`;
  const owner = cluster.client(0, { namespace, token: tokens["all"] });
  const model = new Map<string, State>();
  await Promise.all(
    given.keys.map(async ([key, wanted]) =>
      model.set(key, await prepare(owner, root + key, wanted)),
    ),
  );
  await cluster.sleep(SETTLE_MS);
  const { prefix, conflict, rivals } = given;
  const [start, end] = [given.start, given.end].map((bound) => bound && prefix + bound);
  const isBefore = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b)) < 0;
  const isInRange = (key: string) =>
    key.startsWith(prefix) && !isBefore(key, start ?? "") && (!end || isBefore(key, end));
  const stored = [...model.keys()].filter((key) => !/deleted|expired/.test(model.get(key) ?? ""));
  // Unlike a count, deleteAll always includes the values that a tombstone hides.
  const doomed = stored.filter(isInRange);
  const listed = doomed.filter((key) => conflict || model.get(key) !== "raced");
  const range = {
    prefix: root + prefix,
    ...(start && { start: root + start }),
    ...(end && { end: root + end }),
    conflict,
  };
  const deletion = { ...range, allowPartialPrefix: prefix === "a" };
  const client = clientOf(namespace, given);
  expect(await client.count(range)).toBe(listed.length);

  const mayWrite = given.rights !== "lister";
  if (!mayWrite && doomed.length > 0)
    expect(await reasonOf(client.deleteAll(deletion))).toMatchObject({ code: "forbidden" });
  const rivalry = rivals.map(async ({ key, atMs, deletes }) => {
    await cluster.sleep(atMs);
    await (deletes ? owner.delete(root + key) : write(owner, root + key));
  });
  const number = await (mayWrite ? client.deleteAll(deletion) : client.count(range));
  await Promise.all(rivalry);
  const contested = new Set(rivals.map(({ key }) => key));
  const calm = (keys: Iterable<string>) => [...keys].filter((key) => !contested.has(key));
  const least = calm(mayWrite ? doomed : listed).length;
  expect(number).toBeGreaterThanOrEqual(least);
  expect(number).toBeLessThanOrEqual(least + [...contested].filter(isInRange).length);

  // Gets, because a key that lists miss would be missed twice.
  const exists = async (key: string) =>
    (await owner.get(root + key, { conflict: "siblings" })).status !== "missing";
  const stays = (key: string) => stored.includes(key) && !(mayWrite && doomed.includes(key));
  const keys = calm(model.keys());
  expect(await Promise.all(keys.map(exists))).toEqual(keys.map(stays));
  for (const key of contested) {
    const isDeleted = rivals.some((rival) => rival.key === key && rival.deletes);
    if (!(isDeleted || isInRange(key))) expect(await exists(key)).toBe(true);
  }
  if (!mayWrite) return;
  await cluster.sleep(SETTLE_MS);
  expect(await client.deleteAll(deletion)).toBeLessThanOrEqual(contested.size);
  expect(await client.count(range)).toBe(0);
}

test.each(["default", "partitioned", "atomic", "counters"])(
  "count and deleteAll agree with the model in the namespace %s",
  (namespace) =>
    fc.assert(
      fc.property(scenario, (given) => cluster.run(() => check(namespace, given))),
      { numRuns: 8, endOnFailure: true },
    ),
);

test.each(["default", "atomic", "counters"])(
  "in %s, deleteAll counts a key that was deleted since its page, and deletes one that was rewritten",
  (namespace) =>
    cluster.run(async () => {
      const open = () => cluster.client(0, { namespace, token: tokens["all"] });
      const [client, other] = [open(), open()];
      for (const key of ["race:gone", "race:rewritten"]) await write(other, key);
      client.onNextWrite(async (deliver) => {
        await other.delete("race:gone");
        for (const key of ["race:rewritten", "race:new"]) await write(other, key);
        return await deliver();
      });
      const session = client.session();
      expect(await session.deleteAll({ prefix: "race:" })).toBe(2);
      expect(client.sent.map(({ headers }) => headers.has("gyre-session"))).toEqual([true, true]);
      const { keys } = await session.listPage({ prefix: "race:" });
      expect(keys.map(({ name }) => name)).toEqual(["race:new"]);
    }),
);
