/** A client whose endpoints belong to different clusters. */
import { expect, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import { checkCluster } from "../../../src/http/request/expected-cluster.ts";

function setUp() {
  const clusters: Record<string, string> = { a: "one", b: "one", c: "one" };
  const executed: string[] = [];
  const fetch = (url: unknown, init?: RequestInit): Promise<Response> => {
    const own = clusters[new URL(String(url)).hostname] as string;
    const headers = { "gyre-cluster": own, "gyre-context": "c", etag: '"e"' };
    if (own === "dead") return Promise.resolve(new Response(null, { status: 521 }));
    try {
      checkCluster(new Headers(init?.headers).get("gyre-cluster"), own);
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
  const connect = () =>
    createClient({ endpoints: "http://a,http://b,http://c", fetch, retries: 2 });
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
    "http://c is in cluster two, want one. Endpoints: http://a (one), http://b (two), http://c (two)",
  );
});

test("the client follows once all endpoints have changed to one cluster", async () => {
  const { clusters, connect } = setUp();
  await connect().getText("k");
  Object.assign(clusters, { a: "two", b: "two", c: "two" });
  await expect(connect().getText("k")).rejects.toMatchObject({ code: "other_cluster" });
  expect(await connect().getText("k")).toBe("two");
});
