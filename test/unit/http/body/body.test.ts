import { beforeEach, describe, expect, test } from "bun:test";
import {
  BODY_BYTES_UNTIMED,
  CLIENT_BODIES_BYTES_MAX,
  CLIENT_LONG_BODIES_BYTES_MAX,
  LARGE_VALUE_BYTES,
} from "../../../../src/core/base/limits.ts";
import { bytesGiven } from "../../../support/fake-replicated-store.ts";
import {
  createHttpWorld,
  type HttpWorld,
  problemOf,
  settingsWith,
} from "../../../support/http-world.ts";

const K = "/v1/kv/default/k";
let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
  world.settings.set(1, settingsWith({ valueBytesMax: 100_000 }));
});

/** Sent without a length, chunk by chunk; counts what was taken. */
function stream(
  chunks: number,
  bytes: number,
): { body: ReadableStream<Uint8Array>; taken(): number } {
  let taken = 0;
  const body = new ReadableStream<Uint8Array>(
    {
      pull(controller) {
        if (taken === chunks) return controller.close();
        taken++;
        controller.enqueue(new Uint8Array(bytes).fill(taken));
      },
    },
    { highWaterMark: 0 },
  );
  return { body, taken: () => taken };
}

describe("a body", () => {
  test("within the limit is stored whole, with and without a declared length", async () => {
    const large = new Uint8Array(100_000).map((_, i) => i);
    expect((await world.call("PUT", K, { body: large })).status).toBe(204);
    expect(world.store.puts[0]?.content.value).toEqual(large);
    const { body } = stream(10, 10_000);
    expect((await world.call("PUT", K, { body })).status).toBe(204);
    expect(bytesGiven(world.store.puts[1]).length).toBe(100_000);
    expect(bytesGiven(world.store.puts[1])[99_999]).toBe(10);
  });

  test("beyond it by its declared length is 413 before a byte is read", async () => {
    const { body, taken } = stream(3, 10);
    const headers = { "content-length": "100001" };
    const response = await world.call("PUT", K, { body, headers });
    expect(response.status).toBe(413);
    expect(await problemOf(response)).toMatchObject({
      code: "payload_too_large",
      bytesMax: 100_000,
    });
    expect(taken()).toBe(0);
  });

  test("is not asked for where the request is refused without it", async () => {
    const cases: readonly [string, string, Record<string, string>, number][] = [
      ["PUT", "/v1/kv/nowhere/k", {}, 404],
      ["PUT", K, { "content-encoding": "gzip" }, 415],
      ["PUT", K, { "gyre-context": "forged" }, 422],
      ["PUT", K, { "gyre-metadata": "{" }, 400],
      ["PUT", K, { "if-match": "no tag" }, 400],
      ["PUT", `${K}?ttl=soon`, {}, 400],
      ["PUT", `${K}?expires=1`, {}, 400],
      ["PUT", `${K}?w=999`, {}, 400],
      ["POST", K, {}, 405],
      ["POST", "/v1/batch/nowhere", { "content-type": "application/json" }, 404],
      ["POST", "/v1/batch/default", { "content-type": "text/csv" }, 415],
      ["PUT", "/v1/namespaces/No", {}, 400],
      ["PUT", "/v1/nothing", {}, 404],
    ];
    for (const [method, path, headers, status] of cases) {
      const { body, taken } = stream(3, 10);
      const response = await world.call(method, path, { body, headers });
      expect({ path, headers, status: response.status }).toEqual({ path, headers, status });
      expect(taken()).toBe(0);
    }
  });

  test("beyond it without a length is 413 at the first byte too many, and the rest is not read", async () => {
    const { body, taken } = stream(1_000, 30_000);
    expect((await world.call("PUT", K, { body })).status).toBe(413);
    expect(taken()).toBeLessThan(8);
    expect(world.store.puts).toEqual([]);
  });

  test("shorter than declared is 400 and is not stored", async () => {
    for (const declared of [20, 90_000]) {
      const { body } = stream(1, 10);
      const headers = { "content-length": String(declared) };
      expect((await world.call("PUT", K, { body, headers })).status).toBe(400);
    }
    expect(world.store.puts).toEqual([]);
  });

  test("that stops arriving is 408 after the time of a request, and that breaks off is 400", async () => {
    const silent = new ReadableStream<Uint8Array>({
      start: (controller) => controller.enqueue(new Uint8Array(3)),
    });
    const late = world.call("PUT", K, { body: silent });
    await new Promise((resolve) => setImmediate(resolve));
    world.advance(5_000);
    expect((await problemOf(await late))["code"]).toBe("request_timeout");
    const broken = new ReadableStream<Uint8Array>({
      start: (controller) => controller.error(new Error("reset")),
    });
    expect((await world.call("PUT", K, { body: broken })).status).toBe(400);
    expect(world.store.puts).toEqual([]);
  });

  /** The response to a body that arrives one piece a second, and how many pieces were read. */
  async function trickled(pieces: number, bytes: number): Promise<[number | null, number]> {
    let write = (_: Uint8Array): void => undefined;
    let end = (): void => undefined;
    const body = new ReadableStream<Uint8Array>({
      start: (controller) => {
        write = (piece) => controller.enqueue(piece);
        end = () => controller.close();
      },
    });
    let status: number | null = null;
    const response = world.call("PUT", K, { body }).then((response) => {
      status = response.status;
    });
    const turn = () => new Promise((resolve) => setImmediate(resolve));
    for (let sent = 0; sent < pieces; sent++) {
      await turn();
      if (status !== null) return [status, sent];
      write(new Uint8Array(bytes));
      await turn();
      world.advance(1_000);
    }
    await turn();
    if (status === null) end();
    await response;
    return [status, pieces];
  }

  test("has as long as it needs at 64 KiB a second, and below that falls behind until it is 408", async () => {
    // Found when a value of 25 MiB needed an uplink of 42 Mbit/s.
    world.settings.set(1, settingsWith({}));
    expect(await trickled(60, 65_536)).toEqual([204, 60]);
    expect(world.store.puts[0]?.content.value).toMatchObject({ valueBytes: 60 * 65_536 });
    expect(await trickled(60, 32_768)).toEqual([408, 9]);
  });

  test("that came fast and then stops is 408 after the time of a request, however much came", async () => {
    world.settings.set(1, settingsWith({}));
    const silent = new ReadableStream<Uint8Array>({
      start: (controller) => controller.enqueue(new Uint8Array(10_000_000)),
    });
    const late = world.call("PUT", K, { body: silent });
    await new Promise((resolve) => setImmediate(resolve));
    world.advance(5_000);
    expect((await late).status).toBe(408);
  });

  test("with a content encoding is 415, but identity is none", async () => {
    const response = await world.call("PUT", K, {
      body: "x",
      headers: { "content-encoding": "gzip" },
    });
    expect(response.status).toBe(415);
    expect((await problemOf(response))["code"]).toBe("unsupported_media_type");
    const plain = { "content-encoding": "Identity" };
    expect((await world.call("PUT", K, { body: "x", headers: plain })).status).toBe(204);
  });

  test("with a length that is no number is 400", async () => {
    // Number() reads it as 1, the true length.
    const headers = { "content-length": "1e0" };
    const refused = await world.call("PUT", K, { body: "x", headers });
    expect([refused.status, (await problemOf(refused))["code"]]).toEqual([400, "bad_request"]);
    expect((await world.call("GET", K)).status).toBe(404);
  });
});

describe("the bodies of all requests together", () => {
  const turn = () => new Promise((resolve) => setImmediate(resolve));

  interface Upload {
    readonly response: Promise<Response>;
    send(bytes: number): void;
    /** As when its connection is lost. */
    breakOff(): void;
  }

  /** A put that has sent nothing yet, with a declared length or none. */
  function upload(declared: number | null): Upload {
    let writer: ReadableStreamDefaultController<Uint8Array> | undefined;
    const body = new ReadableStream<Uint8Array>({
      start: (controller) => {
        writer = controller;
      },
    });
    const headers = declared === null ? {} : { "content-length": String(declared) };
    return {
      response: world.call("PUT", K, { body, headers }),
      send: (bytes) => writer?.enqueue(new Uint8Array(bytes)),
      breakOff: () => writer?.error(new Error("reset")),
    };
  }

  async function statusOf(body: Uint8Array | ReadableStream<Uint8Array>): Promise<number> {
    return (await world.call("PUT", K, { body })).status;
  }

  const LONG = Math.floor(CLIENT_LONG_BODIES_BYTES_MAX / LARGE_VALUE_BYTES);

  beforeEach(() => {
    world.settings.set(1, settingsWith({}));
  });

  test("have a limit: one more long body is 503 before a byte is read, a small one still fits", async () => {
    // Found when 60 connections made a node hold 1.5 GiB.
    const uploads = Array.from({ length: LONG }, () => upload(LARGE_VALUE_BYTES));
    const rest = CLIENT_LONG_BODIES_BYTES_MAX - LONG * LARGE_VALUE_BYTES;
    uploads.push(upload(rest));
    await turn();
    // An announced length reserves no memory.
    expect(await statusOf(new Uint8Array(LARGE_VALUE_BYTES))).toBe(204);
    uploads.forEach((each, i) => {
      each.send(i < LONG ? LARGE_VALUE_BYTES : rest);
    });
    await turn();
    const { body, taken } = stream(3, 10);
    const headers = { "content-length": String(LARGE_VALUE_BYTES) };
    const refused = await world.call("PUT", K, { body, headers });
    expect(refused.headers.get("retry-after")).toBe("1");
    expect(await problemOf(refused)).toMatchObject({ code: "overloaded", indeterminate: false });
    expect(taken()).toBe(0);
    expect(await statusOf(new Uint8Array(BODY_BYTES_UNTIMED))).toBe(204);
    for (const each of uploads) each.breakOff();
    for (const each of uploads) expect((await each.response).status).toBe(400);
    expect(await statusOf(new Uint8Array(LARGE_VALUE_BYTES))).toBe(204);
  });

  test("without a length count as they grow, and the one that does not fit is 503 and is read no further", async () => {
    const uploads = Array.from({ length: LONG }, () => upload(null));
    for (const each of uploads) each.send(LARGE_VALUE_BYTES);
    await turn();
    const { body, taken } = stream(25, 10 * 1024);
    expect(await statusOf(body)).toBe(503);
    expect(taken()).toBeLessThan(25);
    expect(await statusOf(stream(1, 1000).body)).toBe(204);
    for (const each of uploads) each.breakOff();
    await Promise.all(uploads.map((each) => each.response));
    expect(await statusOf(stream(25, 10 * 1024).body)).toBe(204);
  });

  test("that are small have a limit as well, and each releases its memory, however its request ends", async () => {
    const small = CLIENT_BODIES_BYTES_MAX / BODY_BYTES_UNTIMED;
    for (let round = 0; round < 2; round++) {
      const uploads = Array.from({ length: small }, () => upload(BODY_BYTES_UNTIMED));
      await turn();
      expect(await statusOf(new Uint8Array(1))).toBe(503);
      for (const each of uploads) each.breakOff();
      await Promise.all(uploads.map((each) => each.response));
      expect(await statusOf(new Uint8Array(1))).toBe(204);
    }
  });

  test("count until the response: a value is in memory while its replicas are waited for", async () => {
    const { store } = world;
    const put = store.put.bind(store);
    let open = (): void => undefined;
    const gate = new Promise<void>((resolve) => {
      open = resolve;
    });
    store.put = (request) => gate.then(() => put(request));
    const value = new Uint8Array(LARGE_VALUE_BYTES);
    const waiting = Array.from({ length: LONG }, () => statusOf(value));
    await turn();
    expect(await statusOf(value)).toBe(503);
    open();
    expect(await Promise.all(waiting)).toEqual(waiting.map(() => 204));
    expect(await statusOf(value)).toBe(204);
  });
});

describe("headers of a put", () => {
  async function status(headers: Record<string, string>): Promise<number> {
    return (await world.call("PUT", K, { body: "x", headers })).status;
  }

  test("metadata is percent-encoded JSON of at most 1024 bytes after decoding", async () => {
    expect(await status({ "gyre-metadata": "%22100%25%22" })).toBe(204);
    expect(world.store.puts[0]?.content.metadata).toBe('"100%"');
    const full = `"${"x".repeat(1022)}"`;
    expect(await status({ "gyre-metadata": encodeURIComponent(full) })).toBe(204);
    const over = `"${"x".repeat(1023)}"`;
    expect(await status({ "gyre-metadata": encodeURIComponent(over) })).toBe(413);
    expect(await status({ "gyre-metadata": "x".repeat(4000) })).toBe(413);
    for (const bad of ["%7B", "%zz", "%ff", "", "undefined", "\u00fc"]) {
      expect(await status({ "gyre-metadata": bad })).toBe(400);
    }
  });

  test("a content type is at most 256 bytes", async () => {
    expect(await status({ "content-type": `a/${"b".repeat(254)}` })).toBe(204);
    expect(await status({ "content-type": `a/${"b".repeat(255)}` })).toBe(400);
  });
});
