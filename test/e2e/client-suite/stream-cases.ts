/** Streams as values, in both directions. */
import { GyreConnectionError } from "../../../src/client/client.ts";
import { type Cases, check, errorOf, same, taggedClient } from "./context.ts";
import { checksumOf } from "./protocol.ts";

const LARGE = { namespace: "large" };
const MIB = 1024 * 1024;
const CHUNK_BYTES = 50_000;

/** The period is prime, so chunks that are dropped, repeated or swapped change the checksum. */
function bytesOf(size: number): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(size);
  for (let i = 0; i < size; i++) bytes[i] = i % 251;
  return bytes;
}

/** With a `failure`, the stream fails instead of ending. */
function streamOf(bytes: Uint8Array, failure?: Error): ReadableStream<Uint8Array> {
  let offset = 0;
  return new ReadableStream({
    pull: (controller) => {
      if (offset < bytes.length) controller.enqueue(bytes.slice(offset, offset + CHUNK_BYTES));
      else if (failure) controller.error(failure);
      else controller.close();
      offset += CHUNK_BYTES;
    },
  });
}

async function drain(stream: ReadableStream<Uint8Array>): Promise<void> {
  const reader = stream.getReader();
  while (!(await reader.read()).done);
}

export const STREAM_CASES: Cases = {
  "streams empty, small and large values in both directions": async ({ gyre, key, store }) => {
    for (const size of [0, 1_000, 3 * MIB]) {
      const bytes = bytesOf(size);
      const expected = [size, checksumOf(bytes)];
      await gyre.put(key, streamOf(bytes), { ...LARGE, contentType: "image/png", metadata: size });
      const stored = await store.read(key, "large");
      same([stored.size, stored.checksum], expected);
      const got = await gyre.getStream(key, LARGE);
      same([got?.contentType, got?.metadata], ["image/png", size]);
      const read = new Uint8Array(await new Response(got?.body).arrayBuffer());
      same([read.length, checksumOf(read)], expected);
    }
    same(await gyre.getStream(`${key}absent`), undefined);
  },

  "copies a value from a download to an upload": async ({ gyre, key, store }) => {
    const bytes = bytesOf(MIB);
    await gyre.put(key, new Blob([bytes]), LARGE);
    const got = await gyre.getStream(key, LARGE);
    check(got, "the key is found");
    await gyre.put(`${key}copy`, got.body, LARGE);
    same((await store.read(`${key}copy`, "large")).checksum, checksumOf(bytes));
  },

  "a source that fails stores nothing and rejects with its own error": async (context) => {
    const { gyre, key, store } = context;
    for (const size of [0, 1_000, MIB]) {
      const failure = new Error("The disk is gone");
      const error = await errorOf(gyre.put(key, streamOf(bytesOf(size), failure), LARGE));
      check(error === failure, `the put rejects with the source's error at byte ${size}`, error);
    }
    // A round trip with a body, so that a truncated upload would have been committed by now.
    await gyre.put(`${key}later`, bytesOf(MIB), LARGE);
    same((await store.read(key, "large")).status, 404);
  },

  "an upload that is aborted or times out stores nothing": async ({ gyre, key, store }) => {
    const stalling = () =>
      new ReadableStream<Uint8Array>({ start: (controller) => controller.enqueue(bytesOf(1_000)) });
    const controller = new AbortController();
    const reason = new Error("The user left");
    const aborted = errorOf(gyre.put(key, stalling(), { signal: controller.signal }));
    const late = await errorOf(gyre.put(`${key}late`, stalling(), { timeoutMs: 150 }));
    controller.abort(reason);
    check(late instanceof GyreConnectionError, "the put times out", late);
    check((await aborted) === reason, "the put rejects with the signal's reason", await aborted);
    await gyre.put(`${key}later`, bytesOf(100_000));
    same([(await store.read(key)).status, (await store.read(`${key}late`)).status], [404, 404]);
  },

  "a download that breaks fails with GyreConnectionError": async ({ gyre, key, relay }) => {
    await gyre.put(key, bytesOf(MIB), LARGE);
    const got = await (await relay({ reads: ["cut-body"] })).gyre.getStream(key, LARGE);
    check(got, "the download begins");
    const error = await errorOf(drain(got.body));
    check(error instanceof GyreConnectionError, "the stream fails", error);
  },

  "an upload is never stored in part after a lost request or a failover": async (context) => {
    const { key, nodeUrl, relay, store } = context;
    for (const size of [100_000, MIB]) {
      const bytes = bytesOf(size);
      for (const plan of [
        { outage: "a refused connection" } as const,
        { writes: ["lose-request"] } as const,
      ]) {
        const each = `${key}${size}-${Object.keys(plan)}`;
        const gyre = taggedClient({ endpoints: [(await relay(plan)).url, nodeUrl] });
        const error = await errorOf(
          gyre.put(each, streamOf(bytes), { ...LARGE, idempotencyKey: "a" }),
        );
        const { status, checksum } = await store.read(each, "large");
        if (error === undefined) same(checksum, checksumOf(bytes));
        else
          check(
            error instanceof GyreConnectionError && status === 404,
            "none of it is stored",
            error,
          );
        // The client keeps a small stream for the next attempt.
        if (size < MIB) same(error, undefined);
      }
    }
  },
};
