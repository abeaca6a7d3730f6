import { beforeEach, describe, expect, test } from "bun:test";
import {
  BATCH_BYTES_MAX,
  LARGE_VALUE_BYTES,
  PIECE_BYTES,
  REQUEST_TIMEOUT_MAX_MS,
  UPLOAD_BYTES,
  UPLOADS_BYTES_MAX,
  UPLOADS_WAITING_MAX,
  VALUE_BYTES_MAX,
} from "../../../../src/core/base/limits.ts";
import { digest128 } from "../../../../src/service/value-intake.ts";
import { createHttpWorld, type HttpWorld, problemOf } from "../../../support/http-world.ts";

const K = "/v1/kv/default/k";
const LONG = LARGE_VALUE_BYTES + 1;
const turn = () => new Promise((resolve) => setImmediate(resolve));
let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

interface Upload {
  readonly response: Promise<Response>;
  send(bytes: Uint8Array): void;
  end(): void;
  /** As when its connection is lost. */
  breakOff(): void;
  /** Pieces that were asked for. */
  asked(): number;
}

/** A put that has sent nothing yet, with a declared length or none. */
function upload(declared: number | null, headers: Record<string, string> = {}): Upload {
  let writer: ReadableStreamDefaultController<Uint8Array> | undefined;
  let asked = 0;
  const start = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    writer = controller;
  };
  const body = new ReadableStream<Uint8Array>(
    { start, pull: () => void asked++ },
    { highWaterMark: 0 },
  );
  const length = declared === null ? {} : { "content-length": String(declared) };
  return {
    response: world.call("PUT", K, { body, headers: { ...length, ...headers } }),
    send: (bytes) => writer?.enqueue(bytes),
    end: () => writer?.close(),
    breakOff: () => writer?.error(new Error("reset")),
    asked: () => asked,
  };
}

function bytesOf(length: number): Uint8Array<ArrayBuffer> {
  return new Uint8Array(length).map((_, i) => i * 7);
}

/** Every file that was begun is gone or has a row, and none is still held. */
function filesLeft(): number {
  const { files, held } = world.store.values;
  for (const count of held.values()) expect(count).toBe(0);
  return files.size;
}

describe("a large value", () => {
  test("goes into a file of its own, with and without a length, and is released after the response", async () => {
    const value = bytesOf(LONG);
    const put = await world.call("PUT", K, { body: value });
    expect(put.status).toBe(204);
    const chunked = upload(null);
    for (let at = 0; at < LONG; at += 100_000) chunked.send(value.slice(at, at + 100_000));
    chunked.end();
    expect((await chunked.response).status).toBe(204);
    const files = [...world.store.values.files.values()];
    expect(files.map((file) => Buffer.compare(file, value))).toEqual([0, 0]);
    expect(filesLeft()).toBe(2);
    const got = await world.call("GET", K);
    expect(Buffer.compare(Buffer.from(await got.arrayBuffer()), value)).toBe(0);
  });

  test("frees each received chunk at once, if it is not shared", async () => {
    for (const isBodyOurs of [true, undefined] as const) {
      const pieces = [bytesOf(100_000), bytesOf(100_000), bytesOf(LONG - 200_000)];
      const body = new ReadableStream<Uint8Array>({
        start: (controller) => {
          for (const piece of pieces) controller.enqueue(piece);
          controller.close();
        },
      });
      const put = await world.call("PUT", K, { body, ...(isBodyOurs && { isBodyOurs }) });
      expect(put.status).toBe(204);
      const left = pieces.map((piece) => piece.length);
      expect(left).toEqual(isBodyOurs ? [0, 0, 0] : [100_000, 100_000, LONG - 200_000]);
      const wanted = Buffer.concat([bytesOf(100_000), bytesOf(100_000), bytesOf(LONG - 200_000)]);
      const got = await world.call("GET", K);
      expect(Buffer.compare(Buffer.from(await got.arrayBuffer()), wanted)).toBe(0);
    }
  });

  test("starts one byte above the size that is read whole", async () => {
    await world.call("PUT", K, { body: bytesOf(LARGE_VALUE_BYTES) });
    const chunked = upload(null);
    chunked.send(bytesOf(LARGE_VALUE_BYTES));
    chunked.end();
    expect((await chunked.response).status).toBe(204);
    for (const put of world.store.puts) expect(put.content.value).toBeInstanceOf(Uint8Array);
    expect(filesLeft()).toBe(0);
  });

  test("is read no faster than it is written", async () => {
    const { store } = world;
    const waiting: (() => void)[] = [];
    const begin = store.beginValue.bind(store);
    store.beginValue = () => {
      const writer = begin();
      const write = async (bytes: Uint8Array) => {
        expect(bytes.length <= PIECE_BYTES).toBe(true);
        await new Promise<void>((resolve) => waiting.push(resolve));
        await writer.write(bytes);
      };
      return { ...writer, write };
    };
    const put = upload(3 * PIECE_BYTES);
    // Bun hands out more than a piece at a time.
    put.send(bytesOf(2 * PIECE_BYTES));
    await turn();
    const asked = put.asked();
    waiting.shift()?.();
    await turn();
    expect([waiting.length, put.asked()]).toEqual([1, asked]);
    waiting.shift()?.();
    put.send(bytesOf(PIECE_BYTES));
    await turn();
    waiting.shift()?.();
    put.end();
    expect((await put.response).status).toBe(204);
  });

  test("is judged by the same digest as a short one when it is repeated", async () => {
    const value = bytesOf(LONG);
    await world.call("PUT", K, { body: value, headers: { "idempotency-key": "once" } });
    expect(world.store.puts[0]?.content.bodyDigest).toBe(digest128(world.env, value));
  });

  test("that breaks off, is shorter than declared or too long leaves nothing", async () => {
    const broken = upload(VALUE_BYTES_MAX);
    broken.send(bytesOf(LONG));
    await turn();
    broken.breakOff();
    expect((await broken.response).status).toBe(400);
    const short = upload(LONG + 1);
    short.send(bytesOf(LONG));
    short.end();
    expect((await short.response).status).toBe(400);
    const endless = upload(null);
    for (let i = 0; i < 26; i++) endless.send(new Uint8Array(1 << 20));
    expect((await endless.response).status).toBe(413);
    expect((await world.call("GET", K)).status).toBe(404);
    expect(filesLeft()).toBe(0);
  });

  /** Each write of a piece lasts until the returned function is called. */
  function holdWrites(isQueueMoving = () => false): () => void {
    const { store } = world;
    let written = (): void => undefined;
    let sinceMs = 0;
    const { clock } = world.env;
    const begin = store.beginValue.bind(store);
    store.beginValue = () => ({
      ...begin(),
      write: () => {
        sinceMs = clock.monotonicMs();
        return new Promise((resolve) => (written = resolve));
      },
      stalledMs: () => (isQueueMoving() ? 0 : clock.monotonicMs() - sinceMs),
    });
    return () => written();
  }

  test("that stops is 408, however long the node itself took", async () => {
    const finishWrite = holdWrites();
    const put = upload(VALUE_BYTES_MAX);
    const sendPiece = async (diskMs: number): Promise<void> => {
      put.send(bytesOf(PIECE_BYTES));
      await turn();
      world.advance(diskMs);
      finishWrite();
      await turn();
    };
    for (let bytes = 0; bytes < 4 << 20; bytes += PIECE_BYTES) await sendPiece(0);
    // The disk stands still for longer than a client may, but within the deadline of a value of this size.
    await sendPiece(8_000);
    await sendPiece(0);
    world.advance(5_000);
    expect((await problemOf(await put.response))["code"]).toBe("request_timeout");
    expect(filesLeft()).toBe(0);
  });

  test("that arrives while the node is stalled is not blamed for that", async () => {
    const put = upload(LONG);
    await turn();
    world.stall(60_000);
    put.send(bytesOf(LONG));
    put.end();
    expect((await put.response).status).toBe(204);
  });

  test("is refused at its deadline if the disk hangs", async () => {
    holdWrites();
    const put = upload(VALUE_BYTES_MAX);
    put.send(bytesOf(PIECE_BYTES));
    await turn();
    world.advance(6_000);
    expect((await problemOf(await put.response))["code"]).toBe("overloaded");
    expect(filesLeft()).toBe(0);
  });

  test("waits for the disk as long as the queue moves", async () => {
    const finishWrite = holdWrites(() => true);
    const put = upload(LONG);
    put.send(bytesOf(LONG));
    put.end();
    for (let piece = 0; piece < 2; piece++) {
      await turn();
      world.advance(600_000);
      await turn();
      finishWrite();
    }
    expect((await put.response).status).toBe(204);
  });

  test("is released whatever becomes of its put", async () => {
    world.store.failures.push({ status: "overloaded" });
    expect((await world.call("PUT", K, { body: bytesOf(LONG) })).status).toBe(503);
    expect(filesLeft()).toBe(1);
    world.store.bug = new Error("bug");
    expect((await world.call("PUT", K, { body: bytesOf(LONG) })).status).toBe(500);
    expect(filesLeft()).toBe(2);
  });

  test("extends the timeout of its put by a second per MiB", async () => {
    await world.call("PUT", K, { body: "short" });
    await world.call("PUT", K, { body: bytesOf(4 << 20) });
    expect(world.store.puts.map((put) => put.timeoutMs)).toEqual([5_000, 9_000]);
    expect(REQUEST_TIMEOUT_MAX_MS).toBeGreaterThan(5_000 + (VALUE_BYTES_MAX / (1 << 20)) * 1_000);
  });
});

describe("uploads of large values", () => {
  const PLACES = UPLOADS_BYTES_MAX / UPLOAD_BYTES;

  /** As many as are let in at once. */
  function fill(): Upload[] {
    return Array.from({ length: PLACES }, () => upload(VALUE_BYTES_MAX));
  }

  test("queue when there are too many, and their bodies are not read meanwhile", async () => {
    const [first, ...others] = fill();
    const next = upload(LONG);
    await turn();
    expect([first?.asked(), next.asked()]).toEqual([1, 0]);
    // Short ones pass them by.
    expect((await world.call("PUT", K, { body: "short" })).status).toBe(204);
    first?.breakOff();
    await first?.response;
    next.send(bytesOf(LONG));
    next.end();
    expect((await next.response).status).toBe(204);
    for (const other of others) other.breakOff();
    await Promise.all(others.map((other) => other.response));
  });

  test("that come slowly do not keep others out", async () => {
    const slow = fill();
    const next = upload(LONG);
    await turn();
    expect(next.asked()).toBe(0);
    world.advance(150);
    for (const each of slow.slice(0, 2)) each.send(bytesOf(30_000));
    await turn();
    expect(next.asked()).toBe(1);
    // It has caught up, and counts in full again.
    for (let i = 0; i < 2; i++) slow[0]?.send(bytesOf(PIECE_BYTES));
    for (let i = 0; i < 5; i++) await turn();
    next.breakOff();
    await next.response;
    const late = upload(LONG);
    await turn();
    expect(late.asked()).toBe(0);
    for (const each of [...slow, late]) each.breakOff();
    await Promise.all([...slow, late].map((each) => each.response));
  });

  test("do not count as slow because a turn of the event loop is long", async () => {
    world.env.clock.endOfTurn = (act) => void world.env.clock.after(1, act);
    const all = [...fill(), upload(LONG)];
    await turn();
    world.stall(150);
    for (const each of all.slice(0, 2)) each.send(bytesOf(30_000));
    await turn();
    expect(all.at(-1)?.asked()).toBe(0);
    for (const each of all) each.breakOff();
    await Promise.all(all.map((each) => each.response));
  });

  test("without a length leave memory for other bodies while they wait", async () => {
    const all = fill();
    for (let i = 0; i < UPLOADS_WAITING_MAX; i++) {
      all.push(upload(null));
      all.at(-1)?.send(new Uint8Array(LONG));
      await turn();
    }
    const body = new Uint8Array(LARGE_VALUE_BYTES);
    expect((await world.call("PUT", K, { body })).status).toBe(204);
    for (const each of all) each.breakOff();
    for (const { response } of all) expect((await response).status).toBe(400);
  });

  test("and long batches wait for the same memory, which each gives back however it ends", async () => {
    const uploads = fill();
    const headers = {
      "content-length": String(BATCH_BYTES_MAX),
      "content-type": "application/json",
    };
    const batch = () => world.call("POST", "/v1/batch/default", { body: "{}", headers });
    let isAnswered = false;
    const first = batch().then((response) => {
      isAnswered = true;
      return response.status;
    });
    await turn();
    expect(isAnswered).toBe(false);
    for (const each of uploads) each.breakOff();
    await Promise.all(uploads.map((each) => each.response));
    // It was shorter than declared.
    expect(await first).toBe(400);
    for (let i = 0; i < 3; i++) expect((await batch()).status).toBe(400);
  });

  test("wait for as long as those ahead of them, and are 503 with Retry-After beyond the limit", async () => {
    const { store } = world;
    const delivery = Promise.withResolvers<void>();
    store.beginValue = () => ({ ...store.values.begin(), deliver: () => delivery.promise });
    const uploads = Array.from({ length: PLACES + UPLOADS_WAITING_MAX }, () => upload(LONG));
    const whole = [...uploads.splice(0, PLACES), ...uploads.splice(-1)];
    for (const each of whole) {
      each.send(new Uint8Array(LONG));
      each.end();
    }
    await turn();
    const refused = await upload(LONG).response;
    expect(refused.headers.get("retry-after")).toBe("1");
    expect(await problemOf(refused)).toMatchObject({ code: "overloaded", indeterminate: false });
    world.advance(600_000);
    await turn();
    expect(store.puts).toEqual([]);
    for (const each of uploads) each.breakOff();
    delivery.resolve();
    for (const { response } of whole) expect((await response).status).toBe(204);
    expect(new Set(store.puts.map((put) => put.timeoutMs))).toEqual(new Set([5_251]));
  });
});
