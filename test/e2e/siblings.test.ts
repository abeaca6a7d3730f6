/** Concurrent writes: how siblings are stored, returned and resolved. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { REQUEST_TIMEOUT_MAX_MS } from "../../src/core/base/limits.ts";
import { commandOf, gyreCommand } from "../support/harness/dev-cluster.ts";
import {
  askWhenReady,
  type ClusterView,
  jsonOf,
  type Problem,
  type Reply,
} from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

/** Each client rewrites this many keys at once, so that commits and peer batches are shared as under real load. */
const COUNTERS = 10;
/** Per client and counter. */
const STEPS = 100;
const REWRITES = 2 * COUNTERS * STEPS;

const OPTIONS = {
  nodes: 3,
  regions: ["eu", "us", "ap"],
  // No test waits for a timeout, and a busy machine must not cause one.
  flags: ["--request-timeout-ms", String(REQUEST_TIMEOUT_MAX_MS)],
};
const cluster = new ServeCluster(OPTIONS);

beforeAll(() => cluster.start());
afterAll(() => cluster.close());

interface SiblingsJson {
  readonly context: string;
  readonly siblings: readonly {
    readonly value: string;
    readonly contentType: string;
    readonly stamp: number;
    readonly dot: string;
  }[];
}

function address(url: string, key: string, query = ""): string {
  return `${url}/v1/kv/default/${key}${query === "" ? "" : `?${query}`}`;
}

function put(url: string, key: string, value: string, context: string, query = "") {
  return askWhenReady(address(url, key, query), {
    method: "PUT",
    body: value,
    headers: {
      "content-type": "text/plain",
      ...(context === "" ? {} : { "gyre-context": context }),
    },
  });
}

function contextOf(response: Reply): string {
  return response.headers.get("gyre-context") ?? "";
}

function siblingsOf(response: Reply): number {
  return Number(response.headers.get("gyre-siblings"));
}

/** The addresses of the key's owners, as `gyre explain` names them. */
async function ownersOf(key: string): Promise<readonly [string, string, ...string[]]> {
  const { url } = cluster.node(0);
  const explained = jsonOf<{ owners: { id: string }[] }>(
    await askWhenReady(`${url}/v1/cluster/explain/default/${key}`),
  );
  const { nodes } = jsonOf<ClusterView>(await askWhenReady(`${url}/v1/cluster`));
  const urls = explained.owners.map(({ id }) => nodes.find((node) => node.id === id)?.url ?? "");
  const [first = "", second = "", ...rest] = urls;
  return [first, second, ...rest];
}

/** Writes a base value to all owners, then makes two concurrent puts with its context at two owners. */
async function conflict(key: string): Promise<readonly [string, string]> {
  const [first, second] = await ownersOf(key);
  expect((await put(first, key, "base", "", "consistency=all")).status).toBe(204);
  const stale = contextOf(await askWhenReady(address(first, key)));
  const puts = await Promise.all([
    put(first, key, "by the first", stale),
    put(second, key, "by the second", stale),
  ]);
  expect(puts.map((response) => response.status)).toEqual([204, 204]);
  return [first, second];
}

async function siblingsAsJson(url: string, key: string): Promise<[Reply, SiblingsJson]> {
  const response = await askWhenReady(address(url, key, "conflict=siblings"), {
    headers: { accept: "application/json" },
  });
  return [response, jsonOf<SiblingsJson>(response)];
}

function textOf(sibling: { readonly value: string }): string {
  return Buffer.from(sibling.value, "base64").toString();
}

describe("two puts at two coordinators with the same stale context", () => {
  test("leave two siblings, which conflict=siblings answers as 300, the same at every node", async () => {
    await conflict("both");
    for (const { url } of cluster.nodes) {
      const [response, { siblings, context }] = await siblingsAsJson(url, "both");
      expect([response.status, siblingsOf(response)]).toEqual([300, 2]);
      expect(siblings.map(textOf).toSorted()).toEqual(["by the first", "by the second"]);
      expect(new Set(siblings.map((sibling) => sibling.dot)).size).toBe(2);
      expect(context).toBe(contextOf(response));
    }
  });

  test("are returned as multipart/mixed unless the client asks for JSON", async () => {
    await conflict("multipart");
    const response = await askWhenReady(
      address(cluster.node(2).url, "multipart", "conflict=siblings"),
    );
    expect(response.status).toBe(300);
    const boundary = /^multipart\/mixed; boundary=(\S+)$/.exec(
      response.headers.get("content-type") ?? "",
    )?.[1];
    const parts = response.body.toString().split(`--${boundary}`);
    expect([parts[0], parts.at(-1)]).toEqual(["", "--\r\n"]);
    const values = parts.slice(1, -1).map((part) => {
      const [head = "", body = ""] = part.split("\r\n\r\n");
      expect(head).toContain("Content-Type: text/plain");
      return body.trimEnd();
    });
    expect(values.toSorted()).toEqual(["by the first", "by the second"]);
  });

  test("are one value, the newest, under majority and under latest, and both are still counted", async () => {
    await conflict("one-of-two");
    const [, { siblings }] = await siblingsAsJson(cluster.node(0).url, "one-of-two");
    // Puts in the same millisecond have equal stamps. The dots then break the tie, the same way for every reader.
    const stamp = Math.max(...siblings.map((sibling) => sibling.stamp));
    const newest = siblings.filter((sibling) => sibling.stamp === stamp).map(textOf);
    const shown = new Set<string>();
    for (const { url } of cluster.nodes) {
      for (const policy of ["majority", "latest"]) {
        const response = await askWhenReady(address(url, "one-of-two", `conflict=${policy}`));
        expect([policy, response.status, siblingsOf(response)]).toEqual([policy, 200, 2]);
        shown.add(response.body.toString());
      }
    }
    expect(shown.size).toBe(1);
    expect(newest).toContain([...shown].join());
  });

  test("are resolved by a put with a context that covers both", async () => {
    const [first, second] = await conflict("resolved");
    const [both] = await siblingsAsJson(second, "resolved");
    const merged = await put(first, "resolved", "merged", contextOf(both));
    expect([merged.status, siblingsOf(merged)]).toEqual([204, 1]);
    for (const { url } of cluster.nodes) {
      const response = await askWhenReady(address(url, "resolved", "conflict=siblings"));
      expect([response.status, siblingsOf(response)]).toEqual([200, 1]);
      expect(response.body.toString()).toBe("merged");
    }
  });

  test("stay two after a put with a context that saw only one of them", async () => {
    const [first, second] = await ownersOf("partly");
    const base = await put(first, "partly", "base", "", "consistency=all");
    const stale = contextOf(base);
    const seen = await put(first, "partly", "seen", stale);
    await put(second, "partly", "not seen", stale);
    await put(first, "partly", "after the seen one", contextOf(seen));
    const [response, { siblings }] = await siblingsAsJson(second, "partly");
    expect(siblingsOf(response)).toBe(2);
    expect(siblings.map(textOf).toSorted()).toEqual(["after the seen one", "not seen"]);
  });

  test("treat a delete like a put: conflict=siblings returns the value and counts the deletion", async () => {
    const [first, second] = await ownersOf("deleted");
    const stale = contextOf(await put(first, "deleted", "base", "", "consistency=all"));
    await put(first, "deleted", "alive", stale);
    const gone = await askWhenReady(address(second, "deleted"), {
      method: "DELETE",
      headers: { "gyre-context": stale },
    });
    expect(gone.status).toBe(204);
    const [live] = [await askWhenReady(address(first, "deleted", "conflict=siblings"))];
    expect([
      live?.status,
      live?.body.toString(),
      live?.headers.get("gyre-deleted-siblings"),
    ]).toEqual([200, "alive", "1"]);
    // The delete is newest, so it wins under the other two policies. Its context resolves the conflict.
    const elected = await askWhenReady(address(first, "deleted", "conflict=latest"));
    expect([elected.status, siblingsOf(elected)]).toEqual([404, 1]);
    const again = await put(second, "deleted", "again", contextOf(elected));
    expect([again.status, siblingsOf(again)]).toEqual([204, 1]);
  });
});

describe("a strict put that provably missed its quorum", () => {
  // Anti-entropy would race the read: once all owners hold the failed put, nothing proves that it failed.
  const child = `${import.meta.dirname}/support/no-anti-entropy-child.ts`;
  const program = () =>
    [...commandOf(E2E_RUNTIME, child), ...gyreCommand(E2E_RUNTIME).slice(-1)] as const;
  const unrepaired = new ServeCluster({ ...OPTIONS, program });
  beforeAll(() => unrepaired.start());
  afterAll(() => unrepaired.close());

  test("is out-voted under majority, newest under latest, and kept until a put covers it", async () => {
    const key = "out-voted";
    const [first = "", second = "", third = ""] = unrepaired.nodes.map(({ url }) => url);
    const stale = contextOf(await put(first, key, "base", "", "consistency=all"));
    await put(second, key, "reached all", stale, "consistency=all");
    unrepaired.node(2).signal("SIGKILL");
    await unrepaired.node(2).ended;
    const missed = await put(first, key, "missed one", stale, "consistency=all");
    const problem = jsonOf<Problem>(missed);
    expect([missed.status, problem.code, problem.indeterminate]).toEqual([
      503,
      "quorum_not_reached",
      true,
    ]);
    await unrepaired.restart(2);
    await unrepaired.untilAllUp();
    // The first read of all owners repairs the third, so start with the read whose result a repair would change.
    const voted = await askWhenReady(address(first, key, "consistency=all&conflict=majority"));
    expect([voted.status, siblingsOf(voted), voted.body.toString()]).toEqual([
      200,
      2,
      "reached all",
    ]);
    const latest = await askWhenReady(address(second, key, "consistency=all&conflict=latest"));
    expect([latest.status, latest.body.toString()]).toEqual([200, "missed one"]);
    const [both, { siblings }] = await siblingsAsJson(third, key);
    expect(siblings.map(textOf).toSorted()).toEqual(["missed one", "reached all"]);
    const merged = await put(third, key, "merged", contextOf(both), "consistency=all");
    expect([merged.status, siblingsOf(merged)]).toEqual([204, 1]);
  });
});

/** A counter: the number of steps by each client. Merging takes the maximum. */
type Steps = Record<string, number>;

describe("two clients that read, add one and write", () => {
  let mostSiblings = 0;

  function watch(response: Reply): Reply {
    mostSiblings = Math.max(mostSiblings, siblingsOf(response));
    return response;
  }

  async function readSteps(url: string, key: string): Promise<[Steps, string]> {
    const response = watch(
      await askWhenReady(address(url, key, "conflict=siblings"), {
        headers: { accept: "application/json" },
      }),
    );
    const texts =
      response.status === 300
        ? jsonOf<SiblingsJson>(response).siblings.map(textOf)
        : [response.body.toString()];
    const merged: Steps = {};
    for (const text of texts) {
      for (const [client, steps] of Object.entries(JSON.parse(text) as Steps)) {
        merged[client] = Math.max(merged[client] ?? 0, steps);
      }
    }
    return [merged, contextOf(response)];
  }

  /** One client's steps on one counter, each at the next coordinator. */
  async function run(client: string, key: string, firstNode: number): Promise<void> {
    for (let step = 1; step <= STEPS; step++) {
      const { url } = cluster.node((step + firstNode) % cluster.nodes.length);
      const [steps, context] = await readSteps(url, key);
      if (steps[client] !== step - 1) {
        throw new Error(`Client ${client} made ${step - 1} steps of ${key}, not ${steps[client]}`);
      }
      const written = await put(url, key, JSON.stringify({ ...steps, [client]: step }), context);
      expect(watch(written).status).toBe(204);
    }
  }

  test(`never see more than two siblings in ${REWRITES} rewrites and lose no step`, async () => {
    const keys = Array.from({ length: COUNTERS }, (_, index) => `counter-${index}`);
    // A blind put replaces whatever its coordinator holds: both clients begin with a context.
    for (const key of keys) await put(cluster.node(0).url, key, `{"a":0,"b":0}`, "");
    await Promise.all(keys.flatMap((key) => [run("a", key, 0), run("b", key, 1)]));
    for (const key of keys) {
      const [steps] = await readSteps(cluster.node(2).url, key);
      expect([key, steps]).toEqual([key, { a: STEPS, b: STEPS }]);
    }
    // Without any siblings the clients never overlapped, and the test would prove nothing.
    expect(mostSiblings).toBe(2);
  });
});
