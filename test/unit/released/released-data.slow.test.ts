/** Today's code opens the data directories of every release and loses nothing. scenarios.ts says how they were made. */

import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { basename, join } from "node:path";
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import { utf8Decode } from "../../../src/core/base/bytes.ts";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { makeKey } from "../../../src/core/base/key.ts";
import { bytesOfValue } from "../../../src/core/records/large-value.ts";
import type { Sibling } from "../../../src/core/records/version.ts";
import { restoreData, verifyData } from "../../../src/offline/data-tools.ts";
import { readMachine } from "../../../src/offline/machine-directory.ts";
import { dotText } from "../../../src/replication/get/explain.ts";
import type { Store } from "../../../src/storage/store.ts";
import { HEADER_BYTES, readFileHeader } from "../../../src/storage/values/piece-format.ts";
import { createFakePlatform } from "../../support/cli-platform.ts";
import { openTestDirectory } from "../../support/data-directories.ts";
import { RELEASES } from "../../support/harness/released-program.ts";
import { until } from "../../support/harness/requests.ts";
import { createTestHasher } from "../../support/hasher.ts";
import {
  type AccessCheck,
  type Get,
  type ReleasedNode,
  type Responses,
  readReleasedData,
  summarize,
  unpack,
} from "../../support/released/released-data.ts";
import { HINTED_KEYS, hintedValue } from "../../support/released/sample-data.ts";
import { COUNTER, NUMBER } from "../../support/released/sample-kinds.ts";
import {
  ledgerPathOf,
  pendingRowsIn,
  TRANSACTION_PATH,
  TRANSFER,
  transactionOf,
  UNFINISHED,
  unfinishedKeysOf,
} from "../../support/released/sample-transactions.ts";
import {
  clockAfter,
  type GetWithToken,
  ORIGIN,
  TodaysNodes,
} from "../../support/released/todays-nodes.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";
import { storeOver } from "../../support/store-bench.ts";

/** Five nodes share one thread in the cluster test. It takes seconds, but a minute on an overloaded machine. */
const TIMEOUT_MS = 300_000;

/** Longer than it takes to make a fixture. */
const GENERATION_MS = 600_000;
const EXPLAIN = "/v1/cluster/explain/";
const hasher = await createTestHasher();
const drivers = await sqliteDrivers();
const releases = RELEASES.map((commit) => ({
  commit,
  ...readReleasedData(commit),
}));

function textOf(sibling: Sibling): string {
  return utf8Decode(bytesOfValue(sibling));
}

function where(responses: Responses, isWanted: (path: string) => boolean): Responses {
  return Object.fromEntries(Object.entries(responses).filter(([path]) => isWanted(path)));
}

/** Reads from the store what `summarize` reads from the explain route at `path`. */
function storedRow(store: Store, self: string, node: ReleasedNode, path: string): object {
  const url = new URL(path, ORIGIN);
  const namespace = url.pathname.slice(EXPLAIN.length);
  const { namespaces } = node.answers["/v1/namespaces"] as {
    namespaces: readonly { readonly name: string; readonly id: number }[];
  };
  const id = parseNamespaceId(namespaces.find(({ name }) => name === namespace)?.id ?? 0);
  const key = makeKey(hasher, id, url.searchParams.get("key") ?? "");
  const row = store.read(key);
  const own =
    row.state !== "record"
      ? null
      : row.record.siblings.map((sibling) => ({
          dot: dotText(sibling.dot),
          stamp: sibling.stamp,
          bytes: sibling.valueBytes,
          deleted: sibling.deleted,
        }));
  const hints = store
    .sideRowsOf(key)
    .map(({ sideTable }) => ({ at: self, for: sideTable.slice("hint/".length) }));
  return { own, hints };
}

async function expectResponses(get: Get, expected: Responses): Promise<void> {
  for (const [path, response] of Object.entries(expected)) {
    expect({ path, ...(await summarize(get, path)) }).toMatchObject({ path, ...response });
  }
}

async function expectAccess(get: GetWithToken, checks: readonly AccessCheck[] = []): Promise<void> {
  for (const check of checks) {
    const response = await get(check.path, check.token);
    await response.arrayBuffer();
    expect({ ...check, status: response.status }).toEqual(check);
  }
}

/** Adds to an atomic key and to a counter, if the release stored any. Both must go on from their old totals. */
async function expectAddsGoOn(send: GetWithToken, responses: Responses): Promise<void> {
  for (const { path, total } of [NUMBER, COUNTER].filter(({ path }) => path in responses)) {
    const response = await send(`${path}&add=1`, undefined, { method: "POST" });
    expect({ path, body: await response.text() }).toEqual({ path, body: String(total + 1) });
  }
}

/** Commits a transfer, if the release stored any. It must go on from the old balances. */
async function expectTransfersGoOn(send: GetWithToken, responses: Responses): Promise<void> {
  if (!(ledgerPathOf("ann") in responses)) return;
  const response = await send(TRANSACTION_PATH, undefined, transactionOf(TRANSFER));
  expect(await response.json()).toMatchObject({ revision: expect.any(Number) });
  const textAt = async (key: string) => (await send(ledgerPathOf(key))).text();
  expect([await textAt("ann"), await textAt("bob")]).toEqual(["4", "6"]);
}

function isBackedUp(path: string): boolean {
  return path.startsWith("/v1/kv/") && !path.includes("key=after");
}

/** The fields of `/v1/cluster/change` and `/v1/cluster` that say whether background work is left. */
interface Progress {
  readonly state?: string;
  readonly self?: string;
  readonly nodes?: readonly { readonly id: string; readonly hints: { readonly count: number } }[];
  readonly members?: readonly { readonly units: number }[];
}

async function untilSettled(get: Get): Promise<void> {
  const read = async (path: string) => (await (await get(path)).json()) as Progress;
  await until(
    "the rebalance to end and the hints to be delivered",
    async () => {
      const { state } = await read("/v1/cluster/change");
      const { self, nodes = [] } = await read("/v1/cluster");
      const hints = nodes.find(({ id }) => id === self)?.hints.count;
      return state === "settled" && hints === 0 ? true : undefined;
    },
    TIMEOUT_MS,
  );
}

/** A node responds with 503 while it starts or takes back restored rows, and after its process has stalled for a second. */
function waitingForReady(get: GetWithToken): GetWithToken {
  return (path, token, asked) =>
    until(`${path} to be served`, async () => {
      const response = await get(path, token, asked);
      if (response.status !== 503) return response;
      await response.arrayBuffer();
      return undefined;
    });
}

describe.each(
  releases.flatMap((release) =>
    drivers.map((driver) => ({ ...release, driver, name: driver.name })),
  ),
)(
  "data of $commit, opened with $name",
  ({ madeAtMs, nodes, cluster, unfinished, machine, driver }) => {
    const { sole, member, restored } = nodes;
    const world = { driver, hasher, clock: clockAfter(madeAtMs), files: createSystemFiles(driver) };
    const today = new TodaysNodes(world);

    let directory: TemporaryDirectory;

    beforeEach(() => {
      directory = temporaryDirectory();
    });
    afterEach(async () => {
      await today.stop();
      directory.remove();
    });

    test.each([
      ...Object.entries({ ...nodes, ...(unfinished && { unfinished }) }),
      ...(cluster?.nodes ?? []).map((node, i): [string, ReleasedNode] => [
        `cluster node ${i}`,
        node,
      ]),
    ])("verify finds no damage in %s, and counts the same", async (_, node) => {
      unpack(node, directory.path);
      const report = await verifyData(world, directory.path, () => Promise.resolve());
      expect(report.findings.filter(({ kind }) => kind === "damage")).toEqual([]);
      expect(report.database).toMatchObject(node.figures);
    });

    test("a killed node serves the same values and honours the same tokens", async () => {
      unpack(sole, directory.path);
      const get = waitingForReady(today.start(directory.path, sole));
      await expectResponses(get, sole.answers);
      await expectAddsGoOn(get, sole.answers);
      await expectTransfersGoOn(get, sole.answers);
      await expectAccess(get, sole.access);
    });

    if (NUMBER.path in sole.answers)
      test("a late copy of an add that the release applied is refused", async () => {
        unpack(sole, directory.path);
        const send = waitingForReady(today.start(directory.path, sole));
        const headers = {
          "idempotency-key": "dated",
          "gyre-issued": String(madeAtMs - GENERATION_MS),
        };
        const response = await send(`${NUMBER.path}&add=1`, undefined, { method: "POST", headers });
        expect(await response.json()).toMatchObject({ code: "receipt_dropped" });
      });

    test("a cluster member keeps its rows, and its hints for a node that is down", async () => {
      unpack(member, directory.path);
      // Without its peers a restarted node serves no rows, so those are read from its store.
      const rows = where(member.answers, (path) => path.startsWith(EXPLAIN));
      const others = where(member.answers, (path) => !(path in rows));
      await expectResponses(today.start(directory.path, member), others);
      await today.stop();
      const opened = openTestDirectory(driver, directory.path);
      const { store, key, values } = storeOver(hasher, opened.disk, { valueFiles: opened.values });
      const found = Object.keys(rows).map((path) => [
        path,
        storedRow(store, opened.nodeId, member, path),
      ]);
      expect(Object.fromEntries(found)).toEqual(rows);
      const hinted = HINTED_KEYS.map((name) => {
        const [hint] = store.sideRowsOf(key(name));
        return hint?.state === "record" ? hint.record.siblings.map(textOf) : values(name);
      });
      expect(hinted).toEqual(HINTED_KEYS.map((name) => [hintedValue(name)]));
      store.close();
      opened.close();
    });

    test("a restored node without peers keeps its rows in the side table", async () => {
      unpack(restored, directory.path);
      await expectResponses(today.start(directory.path, restored), restored.answers);
    });

    test("a backup restores the values and tokens that it was made of", async () => {
      const source = join(directory.path, "source");
      unpack(sole, source);
      const [name = ""] = world.files.list(`${source}/backups`);
      const data = join(directory.path, "data");
      await restoreData(world, { backup: `${source}/backups/${name}`, data, wholeCluster: true });
      const get = waitingForReady(today.start(data, sole));
      await expectResponses(get, where(sole.answers, isBackedUp));
      await expectAccess(get, sole.access);
    });

    if (unfinished !== undefined)
      test("an interrupted transaction is completed if it was decided, and otherwise undone", async () => {
        unpack(unfinished, directory.path);
        const get = waitingForReady(today.start(directory.path, unfinished));
        for (const { name, endsAs } of UNFINISHED) {
          for (const key of unfinishedKeysOf(name))
            expect([key, await (await get(ledgerPathOf(key))).text()]).toEqual([key, endsAs]);
        }
        await expectResponses(get, unfinished.answers);
        await until("the decision to be swept", async () =>
          pendingRowsIn(await (await get("/metrics")).text()) === 0 ? true : undefined,
        );
      });

    if (machine !== undefined) {
      const gyre = async (...args: string[]) => {
        const platform = Object.assign(createFakePlatform(), { openDataWorld: async () => world });
        expect([await platform.run(...args, "--json"), platform.errText()]).toMatchObject({ 0: 0 });
        return JSON.parse(platform.outText());
      };
      const record = { label: machine.label, cores: machine.members.length };

      test("a killed machine is sound, and each member serves the same values", async () => {
        unpack(machine, directory.path);
        expect(readMachine(world.files, directory.path)).toEqual(record);
        expect(await gyre("verify", directory.path)).toMatchObject({
          sound: true,
          members: machine.members.map(({ figures }) => ({ database: figures })),
        });
        const gets = today.startMembers(directory.path, machine).map(waitingForReady);
        for (const get of gets) {
          await expectResponses(get, machine.answers);
          await expectAccess(get, machine.access);
        }
        for (const get of gets.slice(-1)) await expectTransfersGoOn(get, machine.answers);
      });

      test("a machine's backup restores all its members", async () => {
        const source = join(directory.path, "source");
        unpack(machine, source);
        const [name = ""] = world.files.list(`${source}/backups`);
        const data = join(directory.path, "data");
        await gyre("restore", `${source}/backups/${name}`, "--data", data, "--whole-cluster");
        expect(readMachine(world.files, data)).toEqual(record);
        for (const get of today.startMembers(data, machine).map(waitingForReady))
          await expectResponses(get, where(machine.answers, isBackedUp));
      });
    }

    // The tests above cover the other drivers.
    if (cluster === undefined || driver !== drivers[0]) return;

    test("a cluster killed during a rebalance finishes it, and delivers its hints", async () => {
      const gets = cluster.nodes.map((node, index) => {
        const path = join(directory.path, String(index));
        unpack(node, path);
        return waitingForReady(today.start(path, node, cluster.adminToken));
      });
      for (const get of gets) await untilSettled(get);
      for (const get of gets) {
        const { members = [] } = (await (await get("/v1/cluster/change")).json()) as Progress;
        expect(members.filter(({ units }) => units > 0)).toHaveLength(gets.length);
        await expectAccess(get, cluster.access);
      }
      // The last two are the node that was down and the one that was joining.
      for (const get of gets.slice(-2)) await expectResponses(get, cluster.responses);
      for (const get of gets.slice(-1)) {
        await expectAddsGoOn(get, cluster.responses);
        await expectTransfersGoOn(get, cluster.responses);
      }
    });
  },
);

// Only recovery from damage reads these headers, so the tests above would not notice a change.
test("the header of every large value's file names its key", () => {
  const files = releases.flatMap(({ nodes }) => Object.entries(nodes.sole.files));
  const keys = files
    .filter(([path]) => path.startsWith("values/"))
    .map(([path, content]) => {
      const header = new Uint8Array(Buffer.from(content, "base64").subarray(0, HEADER_BYTES));
      const row = readFileHeader(hasher, basename(path), header);
      return row === null ? null : utf8Decode(row.bytes);
    });
  expect(keys).not.toContain(null);
  expect(keys).toContain("many-pieces");
});
