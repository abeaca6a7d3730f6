/** Values as text and JSON, and inputs that are not values. */
import { beforeEach, describe, expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import { runInNewContext } from "node:vm";
import {
  type BatchOperation,
  createClient,
  type GyreClient,
  type PutValue,
} from "../../../src/client/client.ts";
import { createHttpWorld, type HttpWorld } from "../../support/http-world.ts";

const EU = "http://eu:1";

let world: HttpWorld;
let client: GyreClient;

beforeEach(async () => {
  world = await createHttpWorld({ url: EU });
  client = createClient({
    endpoints: EU,
    world: { fetch: async (url, init) => await world.app.fetch(new Request(url, init)) },
  });
});

test("text and JSON come back as they were put, and undefined is a missing key", async () => {
  await client.put("text", "é\n");
  await client.putJson("json", { é: [1, null] });
  expect(await client.getText("text")).toBe("é\n");
  expect(await client.getJson<{ é: unknown }>("json")).toEqual({ é: [1, null] });
  expect([await client.getText("no"), await client.getJson("no")]).toEqual([undefined, undefined]);
  const got = await client.get("json");
  expect(got).toMatchObject({ value: { contentType: "application/json" } });
  await client.putJson("json", 1, { contentType: "application/geo+json", ttl: 60 });
  const { content } = world.store.puts.at(-1) ?? {};
  expect(content).toMatchObject({ contentType: "application/geo+json" });
});

test("a key and a text keep a leading U+FEFF, and JSON may begin with one", async () => {
  const [key, text] = ["\uFEFFk", "\uFEFF[1]"];
  await client.put(key, text);
  const [batched] = await client.batch([{ op: "get", key }]);
  expect([await client.getText(key), batched?.text()]).toEqual([text, text]);
  expect([await client.getJson(key), batched?.json()]).toEqual([[1], [1]]);
  expect(await client.getText("k")).toBeUndefined();
  await client.update(key, ([old]) => `${old?.text()} `);
  expect(await client.getText(key)).toBe(`${text} `);
  await client.put(key, `\uFEFF${text}`);
  await expect(client.getJson(key)).rejects.toThrow(SyntaxError);
});

test("text that is not JSON rejects getJson", async () => {
  await client.put("k", "<p>");
  await expect(client.getJson("k")).rejects.toThrow(SyntaxError);
});

describe("a put", () => {
  test("accepts any container of bytes", async () => {
    const { buffer } = Uint8Array.of(1, 2, 3);
    for (const value of [buffer, new Uint8Array(buffer), new Blob([buffer])] as PutValue[]) {
      await client.put("k", value);
      const got = await client.get("k");
      expect(got).toMatchObject({ value: { bytes: Uint8Array.of(1, 2, 3) } });
    }
  });

  test("refuses what would become [object Object] or nothing", async () => {
    const nothing = [{ a: 1 }, null, undefined, ["v"]] as unknown[];
    for (const value of nothing) {
      await expect(client.put("k", value as string)).rejects.toThrow(
        "want text or bytes, or putJson",
      );
    }
    await expect(client.putJson("k", undefined)).rejects.toThrow("Cannot use undefined");
    expect(world.store.puts).toEqual([]);
  });

  test("with a null context is a blind write", async () => {
    await client.put("k", "v", { context: null, contentType: null });
    expect(world.store.puts).toMatchObject([{ context: null }]);
  });
});

describe("a batch", () => {
  test("takes text and bytes, and gives them back", async () => {
    const puts: BatchOperation[] = [
      { op: "put", key: "text", text: "é", contentType: "text/plain" },
      { op: "put", key: "bytes", value: Uint8Array.of(0, 255) },
      { op: "put", key: "base64", value: "WzFd" },
    ];
    const put = await client.batch(puts);
    expect(put.map(({ status }) => status)).toEqual([204, 204, 204]);
    const gets = puts.map(({ key }) => ({ op: "get", key }) as const);
    const [text, bytes, base64] = await client.batch(gets);
    expect(text?.text()).toBe("é");
    expect(bytes).toMatchObject({ status: 200, value: "AP8=" });
    expect(base64?.json<number[]>()).toEqual([1]);
    expect(() => put[0]?.text()).toThrow("A result of status 204 has no value");
  });

  test.each([
    ["part of a Buffer", Buffer.from([9, 0, 255, 9]).subarray(1, 3)],
    ["an array of another realm", runInNewContext("Uint8Array.of(9, 0, 255).subarray(1)")],
    ["an ArrayBuffer of another realm", runInNewContext("Uint8Array.of(0, 255).buffer")],
  ])("takes %s, as a put does", async (_, value) => {
    await client.put("single", value);
    await client.batch([{ op: "put", key: "batched", value }]);
    const results = await client.batch(["single", "batched"].map((key) => ({ op: "get", key })));
    expect(results.map((result) => result.value)).toEqual(["AP8=", "AP8="]);
  });

  test("throws the error of a single call when a result without a value is read", async () => {
    const [missing] = await client.batch([{ op: "get", key: "no" }]);
    const thrown = expect.objectContaining({ code: "not_found", status: 404, wrongAddress: false });
    let error: unknown;
    try {
      missing?.text();
    } catch (caught) {
      error = caught;
    }
    expect(error).toEqual(thrown);
  });
});
