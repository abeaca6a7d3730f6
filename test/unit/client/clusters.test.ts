/** A client whose endpoints belong to different clusters. */
import { expect, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import { checkCluster } from "../../../src/http/request/expected-cluster.ts";
import { A, A0, keyOf, ScriptedMachines } from "./routing/scripted-machines.ts";

/** `names` has a letter for each endpoint. Without `isNamed`, requests lose their Gyre-Cluster, as a browser's do. */
function setUp(names = "abc", isNamed = true) {
  const clusters = Object.fromEntries([...names].map((name) => [name, "one"]));
  const executed: string[] = [];
  const fetch = (url: unknown, init?: RequestInit): Promise<Response> => {
    const own = clusters[new URL(String(url)).hostname] as string;
    const headers = { "gyre-cluster": own, "gyre-context": "c", etag: '"e"' };
    if (own === "dead") return Promise.resolve(new Response(null, { status: 521 }));
    try {
      if (isNamed) checkCluster(new Headers(init?.headers).get("gyre-cluster"), own);
    } catch {
      const problem = { type: "/docs#other_cluster", code: "other_cluster" };
      return Promise.resolve(Response.json(problem, { status: 503, headers }));
    }
    const isPut = init?.method === "PUT";
    if (isPut) executed.push(own);
    return Promise.resolve(
      new Response(isPut ? null : own, { status: isPut ? 204 : 200, headers }),
    );
  };
  const endpoints = [...names].map((name) => `http://${name}`);
  const connect = () => createClient({ endpoints, fetch, retries: 2 });
  return { clusters, executed, connect };
}

test("a node of another cluster executes no write, also for a later client", async () => {
  const { clusters, executed, connect } = setUp();
  await connect().getText("k");
  clusters["a"] = "two";
  await connect().put("k", "v");
  expect(executed).toEqual(["one"]);
  expect(await connect().getText("k")).toBe("one");
});

test("the error names the endpoints and their clusters", async () => {
  const { clusters, connect } = setUp();
  await connect().getText("k");
  Object.assign(clusters, { a: "dead", b: "two", c: "two" });
  await expect(connect().getText("k")).rejects.toThrow(
    "is in cluster two, want one. Endpoints: http://a (one), http://b (two), http://c (two)",
  );
});

test.each(["ab", "abc", "abcdefg"])(
  "the call that finds all of the endpoints %s in one new cluster follows",
  async (names) => {
    const { clusters, executed, connect } = setUp(names);
    await connect().getText("k");
    for (const name of names) clusters[name] = "two";
    await connect().put("k", "v");
    expect(executed).toEqual(["two"]);
    expect(await connect().getText("k")).toBe("two");
  },
);

test("a call ends with its retries if the endpoints have changed to different clusters", async () => {
  const { clusters, executed, connect } = setUp();
  await connect().getText("k");
  Object.assign(clusters, { a: "two", b: "three", c: "two" });
  const refusal = { code: "other_cluster", indeterminate: false };
  await expect(connect().put("k", "v")).rejects.toMatchObject(refusal);
  expect(executed).toEqual([]);
});

test("a write that another cluster has executed is not sent on, but a read is", async () => {
  const { clusters, executed, connect } = setUp("abc", false);
  await connect().getText("k");
  Object.assign(clusters, { a: "two", b: "two" });
  const unknown = { code: "other_cluster", indeterminate: true };
  await expect(connect().put("k", "v")).rejects.toMatchObject(unknown);
  expect(executed).toEqual(["two"]);
  expect(await connect().getText("k")).toBe("one");
});

test("routing with one endpoint leaves an owner that has changed its cluster", async () => {
  const machines = new ScriptedMachines();
  const client = await machines.warmClient({ endpoints: A });
  const named: unknown[] = [];
  machines.net.servers.set(A0, (_, init) => {
    named.push(new Headers(init.headers).get("gyre-cluster"));
    return Promise.resolve(new Response("stray", { headers: { "gyre-cluster": "theirs" } }));
  });
  expect([await client.getText(keyOf(0)), named]).toEqual(["v", ["ours"]]);
});
