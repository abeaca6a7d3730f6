import { beforeEach, expect, test } from "bun:test";
import { createClient, type GyreClient, GyreError } from "../../../src/client/client.ts";
import { createHttpWorld, type HttpWorld } from "../../support/http-world.ts";

const EU = "http://eu:1";

let world: HttpWorld;
/** A fake that responds in place of the server. */
let other: (() => Response) | undefined;
let client: GyreClient;

const fetch = async (url: string, init: RequestInit): Promise<Response> => {
  if (other !== undefined) return other();
  const { method = "GET", body } = init;
  const headers = Object.fromEntries(new Headers(init.headers));
  const sent = body === undefined || body === null ? {} : { body: body as Uint8Array };
  return await world.call(method, url.slice(EU.length), { headers, ...sent });
};

beforeEach(async () => {
  world = await createHttpWorld({ url: EU });
  other = undefined;
  client = createClient({ endpoints: EU, world: { fetch } });
});

async function rejection(promise: Promise<unknown>): Promise<GyreError> {
  const error = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  if (error instanceof GyreError) return error;
  throw new Error("Not the server's error", { cause: error });
}

test("an endpoint with an extra path, or of another server, never looks like a missing key", async () => {
  const old = { detail: "There is no such call: /docs lists all of them", code: "not_found" };
  const responses = {
    "a Gyre of another path": undefined,
    "a Gyre of another path that says not_found": () =>
      Response.json({ ...old, type: "/docs#not_found", requestId: "r" }, { status: 404 }),
    "another program": () => Response.json({ code: "not_found" }, { status: 404 }),
    "a web page": () => new Response("<h1>Not Found</h1>", { status: 404 }),
    "nothing at all": () => new Response(null, { status: 404 }),
  };
  const lost = createClient({ endpoints: `${EU}/v1`, world: { fetch } });
  for (const response of Object.values(responses)) {
    other = response;
    for (const call of [lost.get("k"), lost.put("k", "v"), lost.listPage()])
      expect(await rejection(call)).toMatchObject({ status: 404, wrongAddress: true });
  }
});

test("numbers that JavaScript would round survive a round trip, and all others are plain", async () => {
  const metadata = '{"id":106242075399214372653,"n":[1.0,0.1,1e400]}';
  const headers = { "gyre-metadata": encodeURIComponent(metadata) };
  await client.send({
    method: "PUT",
    target: "/v1/kv/default/a",
    headers,
    repeatable: false,
    accept: [204],
  });
  const copier = createClient({ endpoints: EU, world: { fetch }, numbers: "notation" });
  for (const [reader, copied] of [
    [client, metadata.replace("1.0", "1")],
    [copier, metadata],
  ] as const) {
    const got = await reader.get("a");
    const { keys } = await reader.listPage({ prefix: "a" });
    const [read] = await reader.session().batch([{ op: "get", key: "a" }]);
    const found = got.status === "found" ? got.value.metadata : undefined;
    for (const each of [found, keys[0]?.metadata, read?.metadata]) {
      expect(`${(each as { id: number }).id}`).toBe("106242075399214372653");
      await reader.put("b", "", { metadata: each });
      await reader.batch([{ op: "put", key: "c", value: "", metadata: each }]);
      expect(world.store.puts.slice(-2).map((put) => put.content.metadata)).toEqual([
        copied,
        copied,
      ]);
    }
  }
  const plain = await client.get("a");
  expect(plain).toMatchObject({ value: { metadata: { n: [1, 0.1, expect.anything()] } } });
});

test("a key's URL used as the endpoint neither reports a missing key nor stores anything", async () => {
  const deep = createClient({ endpoints: `${EU}/v1/kv/default`, world: { fetch } });
  for (const call of [deep.get("k"), deep.put("k", "v"), deep.delete("k")]) {
    const error = await rejection(call);
    expect(error).toMatchObject({ code: "route_not_found", wrongAddress: true });
  }
  expect(world.store.puts).toEqual([]);
});

test("a 405 means that the server is not Gyre, or is its peer port", async () => {
  other = () => new Response(null, { status: 405 });
  for (const call of [client.get("k"), client.put("k", "v")])
    expect(await rejection(call)).toMatchObject({ code: "http_405", wrongAddress: true });
  other = undefined;
  const post = client.send({ method: "POST", target: "/v1/cluster", repeatable: true, accept: [] });
  expect(await rejection(post)).toMatchObject({ code: "method_not_allowed", wrongAddress: false });
});

test("a web server's catch-all page is not a value, but a stored page is", async () => {
  const page = () => new Response("<h1>App</h1>", { headers: { "content-type": "text/html" } });
  other = page;
  expect(await rejection(client.get("k"))).toMatchObject({ status: 200, wrongAddress: true });
  // As a browser gives it to a page of another origin, behind a proxy that exposes no header.
  other = () => Object.defineProperty(page(), "type", { value: "cors" });
  expect(await client.getText("k")).toBe("<h1>App</h1>");
  other = undefined;
  await client.put("k", "<h1>Mine</h1>", { contentType: "text/html" });
  expect(await client.getText("k")).toBe("<h1>Mine</h1>");
});

test("JSON from another program is not taken for a list or a batch", async () => {
  for (const body of [{}, { keys: 1, results: {} }, null, []]) {
    other = () => Response.json(body);
    for (const call of [client.listPage(), client.list().next(), client.batch([])])
      expect(await rejection(call)).toMatchObject({ status: 200, wrongAddress: true });
  }
});

test("a web page in place of a response is an error that names the address", async () => {
  for (const status of [200, 302]) {
    other = () => new Response("<h1>Welcome</h1>", { status });
    for (const call of [client.put("k", "v"), client.listPage(), client.batch([])]) {
      const error = await rejection(call);
      expect(error).toMatchObject({ status, code: `http_${status}`, wrongAddress: true });
      expect(error.message).toContain("address");
    }
  }
});

test("the ETag of a get works in If-Match even after a compressing proxy altered it", async () => {
  const { etag } = await client.put("k", "v");
  for (const alter of [
    (tag: string) => `W/${tag}`,
    (tag: string) => `${tag.slice(0, -1)}-gzip"`,
    (tag: string) => tag,
  ]) {
    const through = createClient({
      endpoints: EU,
      world: {
        fetch: async (url, init) => {
          const response = await fetch(url, init);
          response.headers.set("etag", alter(response.headers.get("etag") ?? ""));
          return response;
        },
      },
    });
    const got = await through.get("k");
    expect(got).toMatchObject({ status: "found", etag });
  }
});
