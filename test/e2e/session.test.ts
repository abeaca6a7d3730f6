/** Sessions across three regions: a session never reads anything older than its own writes. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createClient, type GyreSession } from "../../src/client/client.ts";
import { GyreError } from "../../src/client/contract/errors.ts";
import { until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";

const ONE = { consistency: "one" } as const;
const UTF8 = new TextDecoder();

const cluster = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"] });

beforeAll(() => cluster.start());
afterAll(() => cluster.close());

function sessionAt(index: number, token?: string): GyreSession {
  const client = createClient({ endpoints: cluster.node(index).url, retries: 0 });
  return client.session(token);
}

/** Returns the value, "missing", or the error code. */
async function read(session: GyreSession, key: string): Promise<string> {
  try {
    const result = await session.get(key, ONE);
    return result.status === "found" ? UTF8.decode(result.value.bytes) : result.status;
  } catch (error) {
    if (error instanceof GyreError) return error.code;
    throw error;
  }
}

test("a session's write in one region is read in the others, or fails while that region hangs", async () => {
  const plain = createClient({ endpoints: cluster.node(0).url });
  for (const key of ["changed", "deleted"]) await plain.put(key, "old", { consistency: "all" });
  for (const index of [1, 2]) {
    cluster.node(index).signal("SIGKILL");
    await cluster.node(index).ended;
  }
  const writer = sessionAt(0);
  await writer.put("changed", "new", ONE);
  await writer.put("created", "new", ONE);
  await writer.delete("deleted", ONE);
  const token = writer.token ?? "";
  expect(await read(writer, "deleted")).toBe("missing");

  // The only node that has the writes can now neither respond nor replicate them.
  cluster.node(0).signal("SIGSTOP");
  await Promise.all([cluster.restart(1), cluster.restart(2)]);
  for (const [key, held] of [
    ["changed", "old"],
    ["created", "missing"],
    ["deleted", "old"],
  ] as const) {
    expect([key, await read(sessionAt(1, token), key)]).toEqual([key, "session_not_reached"]);
    expect([key, await read(sessionAt(1), key)]).toEqual([key, held]);
  }

  cluster.node(0).signal("SIGCONT");
  for (const [key, seen] of [
    ["changed", "new"],
    ["created", "new"],
    ["deleted", "missing"],
  ] as const) {
    const shown = await until(`node 1 to receive ${key}`, async () => {
      const found = await read(sessionAt(1, token), key);
      return found === "session_not_reached" ? undefined : found;
    });
    expect([key, shown]).toEqual([key, seen]);
    // The session reads the same value at the other node.
    expect([key, await read(sessionAt(2, token), key)]).toEqual([key, seen]);
  }
});
