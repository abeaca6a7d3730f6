/** Streams as values, in both directions. */
import { beforeEach, describe, expect, test } from "bun:test";
import { Readable } from "node:stream";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import { createClient, GyreConnectionError } from "../../../src/client/client.ts";
import { connectionRefused } from "../../support/cli-platform.ts";
import { createNet, EU, stored, US } from "../../support/client-net.ts";
import { type ClientScene, createClientScene, reasonOf } from "../../support/client-world.ts";

let scene: ClientScene;

beforeEach(async () => {
  scene = await createClientScene();
});

/** Reuses one buffer for all chunks, as readers of files do. */
async function* chunksOf(count: number, bytes: number): AsyncGenerator<Uint8Array> {
  const buffer = new Uint8Array(bytes);
  for (let i = 0; i < count; i++) yield await Promise.resolve(buffer.fill(97 + i));
}

const textOf = (body: BodyInit | null | undefined) => new Response(body).text();

test("the driver of unstorage stores the bytes that a buffer had at the call", async () => {
  const buffer = Uint8Array.of(1, 2, 3);
  const driver = createDriver({ client: scene.client });
  const done = driver.setItemRaw("k", buffer);
  buffer.fill(0);
  await done;
  expect([...((await driver.getItemRaw("k")) ?? [])]).toEqual([1, 2, 3]);
});

describe("a put of a stream", () => {
  test("stores a ReadableStream, a Node stream and a generator", async () => {
    for (const source of [
      new Blob(["aabb"]).stream(),
      Readable.from(["aa", "bb"]),
      chunksOf(2, 2),
    ]) {
      await scene.client.put("k", source, { contentType: "text/plain" });
      expect(await scene.other.getText("k")).toBe("aabb");
      await scene.other.delete("k");
    }
  });

  test("rejects with the error of its source, and stores nothing", async () => {
    const error = new Error("the file is gone");
    async function* failing(): AsyncGenerator<Uint8Array> {
      yield* chunksOf(1, 10);
      throw error;
    }
    expect(await reasonOf(scene.client.put("k", failing()))).toBe(error);
    expect(scene.world.store.puts).toEqual([]);
  });

  test("aborts the request before its body fails, because workerd would complete the body", async () => {
    const error = new Error("the file is gone");
    const source = new ReadableStream<Uint8Array>({
      pull: (controller) => controller.error(error),
    });
    let wasAborted: boolean | undefined;
    const fetch = async (_url: string, { body, signal }: RequestInit) => {
      await reasonOf((body as ReadableStream).getReader().read());
      wasAborted = signal?.aborted;
      throw signal?.reason;
    };
    const client = createClient({ endpoints: EU, world: { fetch } });
    expect(await reasonOf(client.put("k", source))).toBe(error);
    expect(wasAborted).toBe(true);
  });

  test("cancels its source when it is refused", async () => {
    const cancelled = Promise.withResolvers<void>();
    const source = new ReadableStream<Uint8Array>({ cancel: () => cancelled.resolve() });
    expect(await reasonOf(scene.client.put("k", source, { namespace: "none" }))).toMatchObject({
      status: 404,
    });
    await cancelled.promise;
  });

  // The end of the call cancelled the source, which then looked complete, and a proxy could pass a part of the value on.
  test("breaks its request off if a response comes before the end of its source", async () => {
    const source = new ReadableStream<Uint8Array>({
      start: (controller) => controller.enqueue(Uint8Array.of(1)),
    });
    let rest: Promise<unknown> | undefined;
    let aborts: AbortSignal | null | undefined;
    const fetch = async (_url: string, { body, signal }: RequestInit) => {
      const reader = (body as ReadableStream).getReader();
      await reader.read();
      rest = reasonOf(reader.read());
      aborts = signal;
      return new Response("Bad Gateway", { status: 502 });
    };
    await reasonOf(createClient({ endpoints: EU, world: { fetch } }).put("k", source));
    expect(await rest).toBeInstanceOf(Error);
    expect(aborts?.aborted).toBe(true);
  });

  test("stores text that is split within a surrogate pair", async () => {
    await scene.client.put("k", Readable.from("a😀b😀".split("")));
    expect(await scene.other.getText("k")).toBe("a😀b😀");
  });

  test.each([
    ["numbers", () => Readable.from(Uint8Array.of(1, 2))],
    ["half of a surrogate pair at its end", () => Readable.from(["a", "\ud83d"])],
  ])("is refused with %s", async (_what, source) => {
    expect(await reasonOf(scene.client.put("k", source()))).toBeInstanceOf(TypeError);
    expect(scene.world.store.puts).toEqual([]);
  });

  // An application that repeated a put with the same source replaced the value with an empty one.
  test("is refused with a source that an earlier put has read", async () => {
    for (const source of [new Blob(["aabb"]).stream(), Readable.from(["aabb"]), chunksOf(2, 2)]) {
      await scene.client.put("k", source);
      expect(await reasonOf(scene.client.put("k", source))).toBeInstanceOf(TypeError);
      expect(await scene.other.getText("k")).toBe("aabb");
    }
  });

  // The chunk took the upload past what it keeps, and the retry stored only the rest of the value.
  test("is repeated whole if a large chunk arrives during the pause before a retry", async () => {
    const chunks = ["a".repeat(10), "b".repeat(300_000), "c".repeat(10)];
    const pause = Promise.withResolvers<void>();
    async function* source(): AsyncGenerator<string> {
      yield* chunks.slice(0, 1);
      await pause.promise;
      yield* chunks.slice(1);
    }
    let openRead: Promise<unknown> | undefined;
    let received: string | undefined;
    const fetch = async (_url: string, { body }: RequestInit): Promise<Response> => {
      if (openRead !== undefined) {
        received = await textOf(body);
        return await stored();
      }
      const reader = (body as ReadableStream).getReader();
      await reader.read();
      openRead = reasonOf(reader.read());
      await new Promise((resolve) => setImmediate(resolve));
      throw connectionRefused(EU);
    };
    const sleep = async (): Promise<void> => {
      pause.resolve();
      await openRead;
    };
    await createClient({ endpoints: EU, world: { fetch, sleep } }).put("k", source());
    expect(received?.length).toBe(300_020);
    expect(received).toBe(chunks.join(""));
  });

  test.each([
    [2, true],
    [200_000, false],
  ])(
    "fails over whole or not at all, after two chunks of %d bytes were consumed",
    async (bytes, failsOver) => {
      const net = createNet();
      const received: string[] = [];
      net.servers.set(EU, async (_target, { body }) => {
        const reader = (body as ReadableStream).getReader();
        await reader.read();
        await reader.read();
        throw connectionRefused(EU);
      });
      net.servers.set(US, async (_target, { body }) => {
        received.push(await textOf(body));
        return await stored();
      });
      const put = createClient({ endpoints: [EU, US], world: net.world }).put(
        "k",
        chunksOf(3, bytes),
      );
      expect(
        await put.then(
          () => true,
          () => false,
        ),
      ).toBe(failsOver);
      expect(received).toEqual(failsOver ? ["aabbcc"] : []);
    },
  );
});

describe("getStream", () => {
  test("gives the value with its fields, the newest of siblings, or undefined", async () => {
    expect(await scene.client.getStream("k")).toBeUndefined();
    const fields = { contentType: "text/plain", metadata: { a: 1 } };
    const { context, etag } = await scene.other.put("k", "first", fields);
    const got = await scene.client.getStream("k");
    expect(got).toMatchObject({ ...fields, etag, expires: null });
    expect(await textOf(got?.body)).toBe("first");
    for (const text of ["older", "newer"]) await scene.other.put("k", text, { context });
    expect(await textOf((await scene.client.getStream("k", { conflict: "siblings" }))?.body)).toBe(
      "newer",
    );
  });

  /** A download that has begun, from a server that goes on only when it is told to. */
  async function download(signal?: AbortSignal) {
    const net = createNet();
    const source = Promise.withResolvers<ReadableStreamDefaultController<Uint8Array>>();
    net.servers.set(EU, (_target, init) => {
      const start = (controller: ReadableStreamDefaultController<Uint8Array>) => {
        init.signal?.addEventListener("abort", () => controller.error(init.signal?.reason));
        source.resolve(controller);
      };
      return Promise.resolve(new Response(new ReadableStream({ start })));
    });
    const got = await createClient({ endpoints: EU, world: net.world }).getStream("k", { signal });
    if (got === undefined) throw new Error("missing");
    return { net, server: await source.promise, reader: got.body.getReader() };
  }

  test("returns before the value has arrived, and outlasts the timeout", async () => {
    const { net, server, reader } = await download();
    net.pass(60_000);
    server.enqueue(Uint8Array.of(7));
    expect((await reader.read()).value).toEqual(Uint8Array.of(7));
  });

  test("fails when the connection breaks, and when its signal aborts", async () => {
    const broken = await download();
    broken.server.error(new Error("terminated"));
    expect(await reasonOf(broken.reader.read())).toBeInstanceOf(GyreConnectionError);
    const controller = new AbortController();
    const aborted = await download(controller.signal);
    controller.abort("enough");
    expect(await reasonOf(aborted.reader.read())).toBe("enough");
  });
});
