/** Writes through a relay that loses requests and responses, compared with what the store really holds. */
import {
  type BatchOperation,
  type GyreClient,
  GyreConnectionError,
  GyreError,
} from "../../../src/client/client.ts";
import { type Cases, type Context, check, errorOf, same, taggedClient } from "./context.ts";
import { type Exchange, RIVAL } from "./protocol.ts";

const SOLE_WRITERS = 4;
const ROUNDS = 3;
const COMPETING_WRITERS = 3;
const UPDATES_PER_WRITER = 20;
const LOSS_PROBABILITY = 0.3;

/** A write to a key that holds `["old"]` and has the given ETag, or that is absent if `creates` is set. */
interface Write {
  readonly creates?: true;
  readonly isConditional: boolean;
  /** The value after the write has taken effect once; "" if it is deleted. Null if the condition is false. */
  readonly result: string | null;
  run(gyre: GyreClient, key: string, etag: string): Promise<unknown>;
}

const OLD = '["old"]';
const NEW = '["old","new"]';

const append = (item: string) => (items: string[] | undefined) => [...(items ?? []), item];

/** Turns the failure of a batch's only operation into a rejection. */
async function batchOfOne(gyre: GyreClient, operation: BatchOperation): Promise<void> {
  const [result] = await gyre.batch([operation]);
  if (result?.status !== 204) result?.text();
}

const WRITES: Readonly<Record<string, Write>> = {
  "put with ifNoneMatch": {
    creates: true,
    isConditional: true,
    result: NEW,
    run: (gyre, key) => gyre.put(key, NEW, { ifNoneMatch: "*" }),
  },
  "put with ifMatch": {
    isConditional: true,
    result: NEW,
    run: (gyre, key, ifMatch) => gyre.put(key, NEW, { ifMatch }),
  },
  "delete with ifMatch": {
    isConditional: true,
    result: "",
    run: (gyre, key, ifMatch) => gyre.delete(key, { ifMatch }),
  },
  "update with ifUnchanged": {
    isConditional: true,
    result: NEW,
    run: (gyre, key) => gyre.updateJson(key, append("new"), { ifUnchanged: true }),
  },
  "batch put with ifNoneMatch": {
    creates: true,
    isConditional: true,
    result: NEW,
    run: (gyre, key) => batchOfOne(gyre, { op: "put", key, text: NEW, ifNoneMatch: "*" }),
  },
  "batch delete with ifMatch": {
    isConditional: true,
    result: "",
    run: (gyre, key, ifMatch) => batchOfOne(gyre, { op: "delete", key, ifMatch }),
  },
  "put with a false condition": {
    isConditional: true,
    result: null,
    run: (gyre, key) => gyre.put(key, NEW, { ifNoneMatch: "*" }),
  },
  "plain put": { isConditional: false, result: NEW, run: (gyre, key) => gyre.put(key, NEW) },
  "unconditional update": {
    isConditional: false,
    result: NEW,
    run: (gyre, key) => gyre.updateJson(key, append("new")),
  },
};

/** Whether the error tells the caller that nothing was stored. */
function isCertain(error: unknown): boolean {
  if (error instanceof GyreConnectionError) return !error.maybeSent;
  check(error instanceof GyreError, "the error is one of the client's two", error);
  return !error.indeterminate;
}

/** Makes the only write to a key, and checks its outcome against the store. Returns its error. */
async function writeAlone(
  context: Context,
  gyre: GyreClient,
  key: string,
  [name, write]: readonly [string, Write],
): Promise<unknown> {
  const etag = write.creates ? "" : (await context.gyre.put(key, OLD)).etag;
  const error = await errorOf(write.run(gyre, key, etag ?? ""));
  const { text, siblings } = await context.store.read(key);
  const evidence = { name, error, text, siblings };
  const isStored = text === write.result;
  check(isStored || text === (write.creates ? "" : OLD), "it took effect at most once", evidence);
  if (write.isConditional) check(siblings <= 1, "it made no sibling", evidence);
  if (error === undefined) check(isStored, "a success is stored", evidence);
  else if (isCertain(error)) check(!isStored, "a certain failure stored nothing", evidence);
  if (error instanceof GyreError && error.status === 412)
    check(write.result === null, "only a false condition is reported as 412", evidence);
  if (error instanceof GyreConnectionError && !context.traits.provesNotSent)
    check(error.maybeSent, "only Node reports maybeSent: false", evidence);
  return error;
}

function writesOf(exchanges: readonly Exchange[]): Exchange[] {
  return exchanges.filter(({ method }) => method !== "GET");
}

/** The number of requests that repeat an earlier one without a new call of fetch. */
function resendsIn(exchanges: readonly Exchange[]): number {
  return exchanges.length - new Set(exchanges.map(({ fetchId }) => fetchId)).size;
}

/** The copies of each conditional put. */
function byIdempotencyKey(exchanges: readonly Exchange[]): Exchange[][] {
  const keys = new Set(exchanges.flatMap(({ idempotencyKey }) => idempotencyKey ?? []));
  return [...keys].map((key) => exchanges.filter(({ idempotencyKey }) => idempotencyKey === key));
}

/** The item that a put appended. */
function itemOf({ body }: Exchange): string | undefined {
  return (JSON.parse(body) as string[]).at(-1);
}

/**
 * Whether these copies of a put fell into the documented window: one was stored and its response lost, another writer
 * replaced the value, and the runtime's resend got a 412.
 */
function isInWindow(copies: readonly Exchange[], all: readonly Exchange[]): boolean {
  const stored = copies.find(({ status }) => status === 204);
  const last = copies.at(-1);
  if (stored?.fault === undefined || last?.status !== 412 || last.fault !== undefined) return false;
  const replaced = (other: Exchange): boolean =>
    other.status === 204 &&
    other.body.startsWith(`${stored.body.slice(0, -1)},`) &&
    other.arrivedMs < (last.respondedMs ?? 0);
  return last.fetchId === stored.fetchId && all.some(replaced);
}

const LOST_RESPONSE_CASES: Cases = Object.fromEntries(
  Object.entries(WRITES)
    .filter(([, { isConditional, result }]) => isConditional && result !== null)
    .map((write) => [
      `${write[0]} takes effect once when its response is lost`,
      async (context: Context) => {
        const { key, relay, store, traits } = context;
        const { gyre, exchanges } = await relay({ writes: ["lose-response"] });
        // Opens the connection that the write will reuse.
        await gyre.get(key);
        const error = await writeAlone(context, gyre, key, write);
        same((await store.read(key)).text, write[1].result);
        const copies = writesOf(await exchanges());
        check(copies.length - resendsIn(copies) === 1, "the client does not retry", copies);
        if (copies.length === 1) check(error instanceof GyreConnectionError, "it fails", error);
        else same(error, undefined);
        const resends = traits.resends.some((method) => method === copies[0]?.method);
        same(copies.length, resends ? 2 : 1);
      },
    ]),
);

export const LOSS_CASES: Cases = {
  ...LOST_RESPONSE_CASES,

  "each conditional write has a fresh idempotency key": async ({ key, relay }) => {
    const { gyre, exchanges } = await relay();
    await gyre.put(key, OLD, { ifNoneMatch: "*" });
    await errorOf(gyre.put(key, OLD, { ifNoneMatch: "*" }));
    await gyre.updateJson(key, append("new"), { ifUnchanged: true });
    await gyre.delete(key, { ifMatch: "*" });
    await gyre.batch(
      ["a", "b"].map((name) => ({ op: "put", key: key + name, text: "", ifNoneMatch: "*" })),
    );
    const keys = writesOf(await exchanges()).flatMap(({ method, body, idempotencyKey }) =>
      method === "POST"
        ? (JSON.parse(body).ops as Exchange[]).map((operation) => operation.idempotencyKey)
        : [idempotencyKey],
    );
    same(new Set(keys.filter(Boolean)).size, 6);
  },

  "unconditional writes have no idempotency key and no extra request": async ({ key, relay }) => {
    const { gyre, exchanges } = await relay();
    await gyre.put(key, OLD, { ttl: 100 });
    await gyre.updateJson(key, append("new"), { ifUnchanged: false });
    await gyre.update(key, () => NEW, { ifUnchanged: false });
    await gyre.delete(key);
    await gyre.batch([{ op: "put", key, text: OLD }]);
    const all = await exchanges();
    same(
      all.map(({ method }) => method),
      ["PUT", "GET", "PUT", "GET", "PUT", "DELETE", "POST"],
    );
    same(
      all.filter((each) => each.idempotencyKey || each.body.includes("idempotencyKey")),
      [],
    );
  },

  "a refused connection is certain only on Node": async ({ key, relay, traits }) => {
    const { gyre } = await relay({ outage: "a refused connection" }, { retries: 0 });
    const error = await errorOf(gyre.put(key, NEW));
    check(error instanceof GyreConnectionError, "the put fails", error);
    same(error.maybeSent, !traits.provesNotSent);
  },

  "a strict put fails over only if the runtime reports a refused connection": async (context) => {
    const { key, nodeUrl, relay, store, traits } = context;
    const endpoints = [(await relay({ outage: "a refused connection" })).url, nodeUrl];
    const gyre = taggedClient({ endpoints, writeFailover: "strict" });
    const error = await errorOf(gyre.put(key, NEW));
    same(
      [error === undefined, (await store.read(key)).text],
      traits.hidesRefusal ? [false, ""] : [true, NEW],
    );
  },

  "a put that loses its response at a live node does not move on": async ({ key, relay }) => {
    // A runtime may resend it on each connection that it has kept alive.
    const first = await relay({ writes: ["lose-response", "lose-response", "lose-response"] });
    const second = await relay({ node: 1 });
    const error = await errorOf(taggedClient({ endpoints: [first.url, second.url] }).put(key, NEW));
    check(error instanceof GyreConnectionError && error.maybeSent, "it is uncertain", error);
    same(await second.exchanges(), []);
  },

  "a stored write is reported truthfully when the server then goes away": async (context) => {
    const other = await context.relay({ node: 1 });
    const each = Object.entries(WRITES).flatMap((write) =>
      [[], [other.url]].map(async (fallbacks) => {
        const key = `${context.key}${write[0]}${fallbacks.length}`;
        const { url } = await context.relay({ writes: ["go-away"] });
        const gyre = taggedClient({ endpoints: [url, ...fallbacks], retries: 1 });
        await gyre.get(key);
        const error = await writeAlone(context, gyre, key, write);
        if (fallbacks.length === 0) check(error instanceof GyreConnectionError, "it fails", error);
        same((await context.store.read(key)).text, write[1].result ?? OLD);
      }),
    );
    await Promise.all(each);
  },

  "an update runs twice only if a rival writes before the runtime's resend": async (context) => {
    const { key, relay, store, traits } = context;
    await store.write(key, OLD);
    const { gyre, exchanges } = await relay({ writes: ["lose-response-after-rival"] });
    const error = await errorOf(gyre.updateJson(key, append("new"), { ifUnchanged: true }));
    const statuses = writesOf(await exchanges()).map(({ status }) => status);
    const items = JSON.parse((await store.read(key)).text);
    if (traits.resends.includes("PUT")) {
      same([error, statuses, items], [undefined, [204, 412, 204], ["old", "new", RIVAL, "new"]]);
    } else {
      check(error instanceof GyreConnectionError && error.maybeSent, "it is uncertain", error);
      same([statuses, items], [[204], ["old", "new", RIVAL]]);
    }
  },

  "under random loss, a sole writer writes at most once and every error is true": async (
    context,
  ) => {
    const errors: unknown[] = [];
    const writer = async (_: unknown, index: number): Promise<readonly Exchange[]> => {
      const faults = ["lose-request", "lose-response", "lose-response", "restart"] as const;
      const random = { seed: context.seed * 100 + index, probability: LOSS_PROBABILITY, faults };
      // Without retries, the errors that a retry would hide reach the caller too.
      const { gyre, exchanges } = await context.relay({ random }, { retries: index % 2 });
      for (let round = 0; round < ROUNDS; round++) {
        for (const write of Object.entries(WRITES)) {
          const key = `${context.key}${index}-${round}-${write[0]}`;
          errors.push(await writeAlone(context, gyre, key, write));
        }
      }
      return await exchanges();
    };
    const all = (await Promise.all(Array.from({ length: SOLE_WRITERS }, writer))).flat();
    const writes = writesOf(all);
    for (const copies of byIdempotencyKey(writes)) {
      const etags = new Set(copies.filter(({ status }) => status === 204).map(({ etag }) => etag));
      check(etags.size <= 1, "all copies of a write made one version", copies);
    }
    const figures = {
      writes: errors.length,
      succeeded: errors.filter((error) => error === undefined).length,
      certain: errors.filter((error) => error !== undefined && isCertain(error)).length,
      lostResponses: writes.filter(({ fault, status }) => fault && status).length,
      resends: resendsIn(writes),
    };
    check(figures.succeeded && figures.certain && figures.lostResponses, "all occurred", figures);
    same(
      resendsIn(writes.filter(({ method }) => method === "PUT")) > 0,
      context.traits.resends.includes("PUT"),
    );
    return figures;
  },

  "under random loss, competing updates are never lost, and repeat only in the window": async (
    context,
  ) => {
    const { key, store, traits } = context;
    await store.write(key, OLD);
    const errors = new Map<string, unknown>();
    const writer = async (_: unknown, index: number): Promise<readonly Exchange[]> => {
      const faults = ["lose-request", "lose-response"] as const;
      const random = { seed: context.seed * 100 + index, probability: LOSS_PROBABILITY, faults };
      const { gyre, exchanges } = await context.relay({ random }, { timeoutMs: 30_000 });
      for (let update = 0; update < UPDATES_PER_WRITER; update++) {
        const item = `${index}-${update}`;
        errors.set(item, await errorOf(gyre.updateJson(key, append(item), { ifUnchanged: true })));
      }
      return await exchanges();
    };
    const all = await Promise.all(Array.from({ length: COMPETING_WRITERS }, writer));
    const writes = writesOf(all.flat());
    const { text, siblings } = await store.read(key);
    same(siblings, 1);
    const items = JSON.parse(text) as string[];
    const figures = { updates: errors.size, succeeded: 0, repeated: 0, resends: resendsIn(writes) };
    for (const [item, error] of errors) {
      const times = items.filter((each) => each === item).length;
      const puts = byIdempotencyKey(writes.filter((each) => itemOf(each) === item));
      const inWindow = puts.filter((copies) => isInWindow(copies, writes)).length;
      const evidence = { item, times, inWindow, error, puts };
      // Apart from the window, a success counts once, a certain failure never, and any other failure at most once.
      const allowed = error === undefined ? [1] : [0, isCertain(error) ? 0 : 1];
      check(allowed.includes(times - inWindow), "the outcome matches the store", evidence);
      check(
        traits.resends.includes("PUT") || inWindow === 0,
        "only a resend opens the window",
        evidence,
      );
      if (error === undefined) figures.succeeded++;
      if (times > 1) figures.repeated++;
    }
    check(
      writes.some(({ status }) => status === 412),
      "the writers competed",
    );
    check(figures.succeeded > 0, "some updates succeeded", figures);
    same(figures.resends > 0, traits.resends.includes("PUT"));
    return figures;
  },
};
