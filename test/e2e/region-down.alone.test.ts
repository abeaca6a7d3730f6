/** Three replicas in three regions, with one region down: quorum requests succeed, and `all` fails in time. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  ask,
  gyreStatus,
  jsonOf,
  listAll,
  type Problem,
  parallel,
  type Reply,
  until,
} from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import type { ServeNode } from "../support/harness/serve-node.ts";

const KEYS = 60;
const CLIENTS = 16;
/** The nodes' request deadline. `ask` waits much longer, so a timeout there means that a node never responded. */
const DEADLINE_MS = 2_000;

const cluster = new ServeCluster({
  nodes: 6,
  regions: ["eu", "us", "ap"],
  flags: ["--request-timeout-ms", String(DEADLINE_MS)],
});

beforeAll(() => cluster.start());
afterAll(() => cluster.close());

function address(node: ServeNode, key: string, query: string): string {
  return `${node.url}/v1/kv/default/${key}?${query}`;
}

function put(node: ServeNode, key: string, value: string, query: string): Promise<Reply> {
  return ask(address(node, key, query), { method: "PUT", body: value });
}

function inRegion(region: string): ServeNode[] {
  return cluster.nodes.filter((node) => cluster.regionOf(node) === region);
}

/** `prefix` followed by a number, `KEYS` of them: they fall into many partitions. */
function keysOf(prefix: string): string[] {
  return Array.from({ length: KEYS }, (_, index) => `${prefix}-${String(index).padStart(3, "0")}`);
}

/** An owner counts its own acknowledgement, so this put was forwarded to an owner that never responded. */
function wasForwardedInVain(response: Reply): boolean {
  if (response.status !== 503) return false;
  const { indeterminate, acks } = jsonOf<Problem>(response);
  return indeterminate === true && acks?.primary === 0;
}

/**
 * Puts and gets through the remaining nodes, round robin. Every request must succeed. `isUndetected`: a node whose
 * neighbour is slow may still forward a put to the silent region (docs/guides/consistency.md). Then one retry must succeed.
 */
async function quorumGoesOn(
  left: readonly ServeNode[],
  prefix: string,
  isUndetected = false,
): Promise<void> {
  const wrong: string[] = [];
  await parallel(keysOf(prefix), CLIENTS, async (key, index) => {
    const writer = left[index % left.length] as ServeNode;
    const reader = left[(index + 1) % left.length] as ServeNode;
    const write = (): Promise<Reply> => put(writer, key, `value of ${key}`, "consistency=quorum");
    let stored = await write();
    if (isUndetected && wasForwardedInVain(stored)) stored = await write();
    if (stored.status !== 204) wrong.push(`put ${key}: ${stored.status} ${stored.body}`);
    const got = await ask(address(reader, key, "consistency=quorum"));
    const value = got.body.toString();
    if (got.status !== 200 || value !== `value of ${key}`) {
      wrong.push(`get ${key}: ${got.status} ${value}`);
    }
  });
  expect(wrong).toEqual([]);
}

/** With consistency=all every request fails with the ack counts. Puts are indeterminate, gets are not. */
async function allSaysWhatIsMissing(left: readonly ServeNode[], prefix: string): Promise<void> {
  const counts: number[] = [];
  await parallel(keysOf(prefix).slice(0, 12), CLIENTS, async (key, index) => {
    const node = left[index % left.length] as ServeNode;
    const responses = [
      [true, await put(node, `${key}-all`, "x", "consistency=all")],
      [false, await ask(address(node, key, "consistency=all"))],
    ] as const;
    for (const [indeterminate, response] of responses) {
      expect(response.headers.get("content-type")).toBe("application/problem+json");
      const problem = jsonOf<Problem>(response);
      expect([response.status, problem.code]).toEqual([503, "quorum_not_reached"]);
      expect(problem.indeterminate).toBe(indeterminate);
      expect(problem.needed).toBe(3);
      expect(problem.acks).toMatchObject({ fallback: 0, of: 3 });
      counts.push(problem.acks?.primary ?? Number.NaN);
    }
  });
  // A request that cannot succeed does not wait long for a slow owner. region-away.test.ts checks each count in virtual time.
  expect(Math.max(...counts)).toBe(2);
}

async function untilAllAreUp(): Promise<void> {
  const url = cluster.node(0).url;
  await until("gyre status --json to show six nodes up", async () => {
    const { nodes } = await gyreStatus(url);
    return nodes.length === 6 && nodes.every((node) => node.state === "up") ? true : undefined;
  });
  await cluster.untilAllUp();
}

/** Writes made during the outage are readable at every node with consistency=all. */
async function allIsWhole(prefix: string): Promise<void> {
  await parallel(keysOf(prefix), CLIENTS, async (key, index) => {
    const node = cluster.node(index % cluster.nodes.length);
    // Nodes back off from a failed peer for up to a second, even if it is back.
    const got = await until(`all of ${key} to be readable at ${node.name}`, async () => {
      const response = await ask(address(node, key, "consistency=all"));
      return response.status === 503 ? undefined : response;
    });
    expect([key, got.status, got.body.toString()]).toEqual([key, 200, `value of ${key}`]);
    await until(`${key} to be writable everywhere at ${node.name}`, async () => {
      const stored = await put(node, `${key}-again`, "x", "consistency=all");
      return stored.status === 204 ? true : undefined;
    });
  });
}

async function listGoesOn(left: readonly ServeNode[], prefix: string): Promise<void> {
  const expected = keysOf(prefix);
  for (const node of left) {
    const names = await listAll(node.url, "default", `${prefix}-`);
    expect(names.filter((name) => !name.endsWith("-all"))).toEqual(expected);
  }
}

async function untilSeenDown(left: readonly ServeNode[], region: string): Promise<void> {
  for (const node of left) {
    await until(`${node.name} to see ${region} down`, async () => {
      const { nodes } = jsonOf<Awaited<ReturnType<typeof gyreStatus>>>(
        await ask(`${node.url}/v1/cluster`),
      );
      const gone = nodes.filter((member) => member.region === region);
      return gone.every((member) => member.state === "down") ? true : undefined;
    });
  }
}

describe("while one region's processes are stopped, as in a machine that hangs", () => {
  const left = () => [...inRegion("eu"), ...inRegion("ap")];

  test("quorum puts and gets succeed before the failure is detected", async () => {
    for (const node of inRegion("us")) node.signal("SIGSTOP");
    await quorumGoesOn(left(), "hang", true);
  });

  test("consistency=all gets a 503 with the ack counts within the deadline", async () => {
    await allSaysWhatIsMissing(left(), "hang");
  });

  test("lists are complete and in order", async () => {
    await listGoesOn(left(), "hang");
  });

  test("the same holds once the region is known to be down", async () => {
    await untilSeenDown(left(), "us");
    await quorumGoesOn(left(), "known");
    await allSaysWhatIsMissing(left(), "known");
    await listGoesOn(left(), "known");
  });

  test("the cluster recovers when the processes resume", async () => {
    for (const node of inRegion("us")) node.signal("SIGCONT");
    await untilAllAreUp();
    await allIsWhole("hang");
    await allIsWhole("known");
  });
});

describe("while one region's processes are dead", () => {
  const left = () => [...inRegion("eu"), ...inRegion("us")];

  test("quorum requests and lists succeed, and consistency=all gets a 503 with the ack counts", async () => {
    for (const node of inRegion("ap")) node.signal("SIGKILL");
    await quorumGoesOn(left(), "dead");
    await allSaysWhatIsMissing(left(), "dead");
    await listGoesOn(left(), "dead");
  });

  test("the cluster recovers when the processes restart", async () => {
    const dead = inRegion("ap").map((node) => cluster.nodes.indexOf(node));
    await Promise.all(dead.map((index) => cluster.restart(index)));
    await untilAllAreUp();
    await allIsWhole("dead");
  });
});
