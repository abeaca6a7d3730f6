/** Seeded calls of the client, to compare one that coalesces with one that does not. Uses only web APIs. */
import type { GyreClient, PutOptions, ReadOptions } from "../../src/client/client.ts";
import { parseJson } from "../../src/core/encoding/json-numbers.ts";

export type Pick = <T>(choices: readonly T[]) => T;

/** Mulberry32. */
export function seededPick(seed: number): Pick {
  let state = seed | 0;
  return <T>(choices: readonly T[]): T => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return choices[((mixed ^ (mixed >>> 14)) >>> 0) % choices.length] as T;
  };
}

/** What the latest successful call on a key returned in an earlier tick. */
interface Seen {
  readonly etag?: string;
  readonly context?: string;
  /** The first context of the key. A put with it becomes a sibling of later values. */
  readonly oldContext?: string;
}

export interface Call {
  readonly namespace: string;
  readonly key: string;
  /** Shown when the results differ. */
  readonly text: string;
  /** An update, whose second request is made in a later tick. */
  readonly isUpdate: boolean;
  run(client: GyreClient, key: string, seen: Seen, more: ReadOptions): Promise<unknown>;
}

export const KEYS = ["a", "b", "c", "d/e f", "..", "\uFEFFü?&=%", "x\\y", "line\nbreak"];
export const BAD_KEYS = ["", "k".repeat(1_025)];

const VALUES = ["", "1", '{"n":2}', "grüße", Uint8Array.of(0, 255, 128), "v".repeat(20_000)];
const METADATA = [
  null,
  { owner: "Zoë", "%41": "\ud800" },
  parseJson('{"id":106242075399214372653,"n":[1.0,1e400,-0,0.1000000000000000000001]}', "notation"),
  JSON.parse('{"__proto__":{"a":1}}'),
  "m".repeat(1_100),
];
const SHARED: readonly object[] = [
  { consistency: "all" },
  { conflict: "siblings" },
  { conflict: "latest" },
  { sloppy: false },
  { consistency: "all", sloppy: true },
  { consistency: "some" },
];
const READS: readonly object[] = [...SHARED, { r: 2 }, { r: 99 }, { fresh: true }];
const WRITES: readonly object[] = [
  ...SHARED,
  { w: 2 },
  { ifMatch: "*" },
  { ifNoneMatch: "*" },
  { ifNoneMatch: " * " },
  { ifMatch: "unquoted" },
  { context: "not a context" },
  { idempotencyKey: "once" },
  { idempotencyKey: "once " },
  { idempotencyKey: "€" },
];
const PUTS: readonly object[] = [
  ...METADATA.map((metadata) => ({ metadata })),
  ...["text/plain", " text/x-padded ", ""].map((contentType) => ({ contentType })),
  ...[0, 60, 3600.5, -1, Number.NaN, "60", "0x10", null].map((ttl) => ({ ttl })),
  ...[4_000_000_000.25, 1].map((expires) => ({ expires })),
];

function randomCall(pick: Pick, namespace: string, key: string): Call {
  const sometimes = (choices: readonly object[]): object => pick([{}, {}, pick(choices)]);
  const read: ReadOptions = { namespace, ...sometimes(READS) };
  const write: PutOptions = { namespace, ...sometimes(WRITES) };
  const put: PutOptions = { ...write, ...pick(PUTS), ...sometimes(PUTS) };
  const value = pick(VALUES);
  const runs: Readonly<Record<string, Call["run"]>> = {
    get: (client, at, _seen, more) => client.get(at, { ...read, ...more }),
    getText: (client, at, _seen, more) => client.getText(at, { ...read, ...more }),
    getSiblings: (client, at, _seen, more) =>
      client.get(at, { namespace, conflict: "siblings", ...more }),
    getIfChanged: (client, at, { etag }, more) =>
      client.get(at, { ...read, ifNoneMatch: etag, ...more }),
    getStream: async (client, at, _seen, more) => {
      const got = await client.getStream(at, { ...read, ...more });
      return got && { ...got, body: await new Response(got.body).text() };
    },
    put: (client, at, _seen, more) => client.put(at, value, { ...put, ...more }),
    putPlainly: (client, at, _seen, more) => client.put(at, value, { namespace, ...more }),
    putBlob: (client, at, _seen, more) => client.put(at, new Blob(["blob"]), { ...put, ...more }),
    putAfter: (client, at, { context = null }, more) =>
      client.put(at, value, { context, ...put, ...more }),
    putSibling: (client, at, { oldContext = null }, more) =>
      client.put(at, value, { namespace, context: oldContext, ...more }),
    putIfSame: (client, at, { context = null, etag }, more) =>
      client.put(at, value, { context, ...(etag && { ifMatch: etag }), ...put, ...more }),
    delete: (client, at, { context = null }, more) =>
      client.delete(at, { context, ...write, ...more }),
    batch: (client, at, _seen, more) =>
      client.batch([{ op: "put", key: at, text: "in a batch" }], { namespace, ...more }),
    update: (client, at, _seen, more) =>
      client.update(at, (values) => `${values.length}`, { namespace, ifUnchanged: true, ...more }),
  };
  const name = pick([
    ...Object.keys(runs),
    "get",
    "get",
    "put",
    "putAfter",
    "putSibling",
    "getSiblings",
  ]);
  const options = JSON.stringify(name.startsWith("get") ? read : put).slice(0, 200);
  const text = `${name} ${JSON.stringify(key.slice(0, 20))} ${options}`;
  return { namespace, key, text, isUpdate: name === "update", run: runs[name] as Call["run"] };
}

/** The calls of one tick. A key that is updated has no later call, because that would race with the update's write. */
export function randomTick(
  pick: Pick,
  count: number,
  namespaces: readonly string[],
  keys: readonly string[],
): readonly Call[] {
  const calls: Call[] = [];
  for (let i = 0; i < count; i++) {
    const call = randomCall(pick, pick(namespaces), pick(keys));
    if (!calls.some((each) => each.isUpdate && keyIdOf(each) === keyIdOf(call))) calls.push(call);
  }
  return calls;
}

export function keyIdOf({ namespace, key }: Call): string {
  return `${namespace}/${key}`;
}

/** Runs ticks of calls, and remembers the ETags and contexts for the next. */
export class Caller {
  readonly #seen = new Map<string, Seen>();
  readonly #prefix: string;
  readonly #masked: ReadonlySet<string>;

  /** `masked` names the fields of which only the type is compared. */
  constructor(prefix: string, masked: readonly string[]) {
    this.#prefix = prefix;
    this.#masked = new Set(masked);
  }

  /** One line for each call. With `awaits`, each call waits for the one before it on its key. */
  async tick(
    client: GyreClient,
    calls: readonly Call[],
    awaits: boolean,
    optionsOf: (index: number) => ReadOptions = () => ({}),
  ): Promise<readonly string[]> {
    const last = new Map<string, Promise<unknown>>();
    const outcomes = calls.map((call, index) => {
      const seen = this.#seen.get(keyIdOf(call)) ?? {};
      const run = () =>
        call.run(client, this.#prefix + call.key, seen, optionsOf(index)).catch((error) => error);
      const outcome = (awaits ? last.get(keyIdOf(call))?.then(run) : undefined) ?? run();
      last.set(keyIdOf(call), outcome);
      return outcome;
    });
    return (await Promise.all(outcomes)).map((outcome, index) => {
      const call = calls[index] as Call;
      const { context, etag } = (outcome ?? {}) as Seen;
      const oldContext = this.#seen.get(keyIdOf(call))?.oldContext ?? context ?? "";
      if (context) this.#seen.set(keyIdOf(call), { context, oldContext, ...(etag && { etag }) });
      return `${call.text} -> ${this.#show(outcome)}`;
    });
  }

  #show(outcome: unknown): string {
    return JSON.stringify(outcome ?? "undefined", (name, value) => {
      if (this.#masked.has(name)) return value === null ? null : typeof value;
      if (value instanceof Uint8Array) return `${value.length} bytes ${value.subarray(0, 20)}`;
      if (typeof value === "string" && value.length > 500) return `${value.length} characters`;
      if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
      // These keep their digits, and their order of fields.
      if (name === "metadata") return JSON.stringify(value);
      const fields = Object.entries(value).sort(([a], [b]) => a.localeCompare(b));
      const { name: type, message } = value as Error;
      return Object.fromEntries(message ? [[type, message], ...fields] : fields);
    });
  }
}

/**
 * Makes the same calls through both clients against a real cluster, on separate keys. Returns the first pair of
 * results that differ, or null.
 */
export async function firstDifference(
  clients: { readonly plain: GyreClient; readonly coalescing: GyreClient },
  prefix: string,
  seed: number,
  /** Further fields that may differ. */
  masked: readonly string[] = [],
): Promise<readonly [string, string | undefined] | null> {
  const fields = ["requestId", "etag", "context", "expires", "acks", "endpoint", ...masked];
  const [one, other] = [new Caller(`${prefix}a/`, fields), new Caller(`${prefix}b/`, fields)];
  const pick = seededPick(seed);
  for (let tick = 0; tick < 4; tick++) {
    const calls = randomTick(pick, 30, ["default", "default", "default", "absent"], KEYS);
    const expected = await one.tick(clients.plain, calls, true);
    const actual = await other.tick(clients.coalescing, calls, false);
    const index = expected.findIndex((line, i) => line !== actual[i]);
    if (index !== -1) return [expected[index] as string, actual[index]];
  }
  return null;
}
