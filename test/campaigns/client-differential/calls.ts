/**
 * The calls of a seed. Each has keys of its own, so what it should report and store does not depend on the order in
 * which the calls run. Where several act on one key, each leaves a trace of its own in the value.
 */
import type {
  BatchOperation,
  CallOptions,
  GyreClient,
  PutOptions,
  ReadOptions,
  WriteOptions,
} from "../../../src/client/client.ts";
import type { Pick } from "../../support/client-calls.ts";

export const NAMESPACES = ["plain", "atomic", "counters"] as const;
export type Namespace = (typeof NAMESPACES)[number];

/** What a key holds before the calls. `replaced` and `siblings` have been written since the ETag and context in `Key`. */
export type Initial = "missing" | "number" | "expiring" | "replaced" | "siblings" | "large";

export interface Key {
  readonly name: string;
  readonly etag: string;
  readonly context: string | undefined;
}

/** What has an outcome of its own: a call, or an operation of a batch. */
export interface Part {
  /** Indexes of the call's keys. */
  readonly keys: readonly number[];
  /** For a key that other parts write too: how often this part shows in its values. */
  readonly trace?: (values: readonly string[]) => number;
}

export interface Call {
  readonly name: string;
  /** The options, for the report of a violation. */
  readonly options?: object;
  readonly namespace: Namespace;
  readonly initial: readonly Initial[];
  readonly isRead?: true;
  /** Its keys have a common prefix, and so one partition. */
  readonly isList?: true;
  /** The parts are concurrent calls on one key. */
  readonly isCrowd?: true;
  /** The parts are the same call, so it is a matter of chance which of them gets which outcome. */
  readonly hasEqualParts?: true;
  /** A plain write with an idempotency key, which a node may acknowledge several times. */
  readonly isIdempotent?: boolean;
  /** It makes several requests, each with a timeout of its own. */
  readonly hasSteps?: true;
  /** Such a call has its own timeouts, takes no part in a session, and is not aborted. */
  readonly lasting?: "watch" | "lock";
  /** Default: one, with all keys. */
  readonly parts?: readonly Part[];
  /** One promise for each part. */
  run(client: GyreClient, keys: Keys, options: CallOptions): readonly Promise<unknown>[];
}

export type Keys = readonly [Key, ...Key[]];

/** `id` makes the call's values differ from all others. */
export type Maker = (pick: Pick, id: number) => Call;

export const DAY_SECONDS = 86_400;
/** Unix seconds, far enough ahead to be told from an expiry that a `ttl` has set. */
export const FIXED_EXPIRY = 4_000_000_000.25;

const CROWD = [0, 1, 2, 3];
const KINDS = ["plain", "plain", "atomic"] as const;
const READS: readonly ReadOptions[] = [
  { consistency: "all" },
  { conflict: "siblings" },
  { conflict: "latest" },
  { r: 2 },
  { r: 99 },
  { fresh: true },
];
const WRITES: readonly WriteOptions[] = [{ consistency: "all" }, { w: 2 }, { sloppy: false }];
const CONTENTS: readonly PutOptions[] = [
  { ttl: DAY_SECONDS },
  { ttl: -1 },
  { expires: FIXED_EXPIRY },
  { contentType: "text/plain" },
  { metadata: { owner: "Zoë" } },
];
const CONDITIONS = {
  none: () => ({}),
  context: ({ context = null }) => ({ context }),
  ifMatch: ({ etag }) => (etag ? { ifMatch: etag } : {}),
  ifPresent: () => ({ ifMatch: "*" }),
  ifAbsent: () => ({ ifNoneMatch: "*" }),
  idempotencyKey: () => ({ idempotencyKey: "once" }),
} satisfies Record<string, (key: Key) => WriteOptions>;
type Condition = keyof typeof CONDITIONS;

function sometimes<T extends object>(pick: Pick, choices: readonly T[]): Partial<T> {
  return pick<Partial<T>>([{}, {}, {}, pick(choices)]);
}

function initialOf(pick: Pick, namespace: Namespace): Initial {
  if (namespace === "counters") return pick(["missing", "number"]);
  const rare = namespace === "plain" ? "siblings" : "replaced";
  return pick(["missing", "missing", "number", "number", "expiring", "replaced", rare]);
}

function conditionOf(pick: Pick): Condition {
  return pick(["none", pick(Object.keys(CONDITIONS) as Condition[])]);
}

function isIdempotent(condition: Condition): boolean {
  return condition !== "none" && condition !== "context";
}

/** The fields of a call on `count` keys. */
function on(pick: Pick, namespace: Namespace, count = 1) {
  return { namespace, initial: Array.from({ length: count }, () => initialOf(pick, namespace)) };
}

function namesOf(keys: Keys): string[] {
  return keys.map(({ name }) => name);
}

const get: Maker = (pick) => {
  const options = sometimes(pick, READS);
  return {
    name: "get",
    options,
    ...on(pick, pick([...KINDS, ...KINDS, "counters"])),
    isRead: true,
    run: (client, [key], more) => [client.get(key.name, { ...options, ...more })],
  };
};

const put: Maker = (pick, id) => {
  const condition = conditionOf(pick);
  const options = { ...sometimes(pick, WRITES), ...pick([{}, pick(CONTENTS)]) };
  // Above 16 KiB a value travels alone.
  const bytes = pick([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, pick([15_000, 20_000])]);
  const value = `put ${id} ü`.padEnd(bytes, ".");
  return {
    name: "put",
    options: { ...options, condition, bytes },
    ...on(pick, pick(KINDS)),
    isIdempotent: isIdempotent(condition),
    run: (client, [key], more) => {
      const buffer = new TextEncoder().encode(value);
      const done = client.put(key.name, buffer, {
        ...options,
        ...CONDITIONS[condition](key),
        ...more,
      });
      // The caller may reuse it, although the call may still wait.
      buffer.fill(0);
      return [done];
    },
  };
};

const remove: Maker = (pick) => {
  const namespace = pick([...KINDS, ...KINDS, "counters"] as const);
  const condition = namespace === "counters" ? "none" : conditionOf(pick);
  const options = sometimes(pick, WRITES);
  return {
    name: "delete",
    options: { ...options, condition },
    ...on(pick, namespace),
    isIdempotent: isIdempotent(condition),
    run: (client, [key], more) => [
      client.delete(key.name, { ...options, ...CONDITIONS[condition](key), ...more }),
    ],
  };
};

const OTHER_READS: readonly Maker[] = [
  (pick) => ({
    name: "get if changed",
    ...on(pick, pick(KINDS)),
    isRead: true,
    run: (client, [key], more) => [client.get(key.name, { ifNoneMatch: key.etag, ...more })],
  }),
  (pick) => ({
    name: "getMany",
    ...on(pick, pick(KINDS), 3),
    isRead: true,
    hasSteps: true,
    run: (client, keys, more) => [client.getMany(namesOf(keys), more)],
  }),
  (pick) => ({
    name: "getTogether",
    ...on(pick, "atomic", 2),
    isRead: true,
    run: (client, keys, more) => [client.getTogether(namesOf(keys), more)],
  }),
  (pick) => {
    const options = { values: pick([true, false]), pageSize: pick([2, 10]) };
    return {
      name: "list",
      options,
      ...on(pick, pick(KINDS), 3),
      isRead: true,
      isList: true,
      hasSteps: true,
      run: (client, [{ name }], more) => {
        const prefix = name.slice(0, name.indexOf("/") + 1);
        return [Array.fromAsync(client.list({ prefix, ...options, ...more }))];
      },
    };
  },
];

const CHANGES: readonly Maker[] = [
  (pick, id) => {
    const options = sometimes(pick, [{ max: 0 }, { ttl: DAY_SECONDS }]);
    return {
      name: "add",
      options,
      ...on(pick, "atomic"),
      run: (client, [key], more) => [client.add(key.name, id + 1, { ...options, ...more })],
    };
  },
  (pick, id) => ({
    name: "add to a counter",
    ...on(pick, "counters"),
    run: (client, [key], more) => [client.add(key.name, id + 1, more)],
  }),
  (pick) => {
    const name = pick(["touch", "getAndTouch"] as const);
    return {
      name,
      ...on(pick, "atomic"),
      run: (client, [key], more) => [client[name](key.name, { ttl: 2 * DAY_SECONDS, ...more })],
    };
  },
  (pick) => ({
    name: "take",
    ...on(pick, "atomic"),
    run: (client, [key], more) => [client.take(key.name, more)],
  }),
  (pick, id) => {
    const options = { ifUnchanged: pick([true, false]) };
    return {
      name: "update",
      options,
      ...on(pick, pick(KINDS)),
      isIdempotent: options.ifUnchanged,
      run: (client, [key], more) => [
        client.update(key.name, (values) => `${values.map((value) => value.text())}+${id}`, {
          ...options,
          ...more,
        }),
      ],
    };
  },
];

const batch: Maker = (pick, id) => {
  const namespace = pick(KINDS);
  const choices = [
    { op: "get" },
    { op: "put", text: `batch ${id}` },
    { op: "delete" },
    ...(namespace === "atomic" ? [{ op: "add", by: 2 }, { op: "take" }] : []),
  ];
  const operations = [pick(choices.slice(1)), pick(choices), pick(choices)];
  return {
    name: "batch",
    options: operations,
    ...on(pick, namespace, operations.length),
    parts: operations.map((_, index) => ({ keys: [index] })),
    run: (client, keys, more) => {
      const named = keys.map(({ name }, index) => ({ ...operations[index], key: name }));
      const results = client.batch(named as BatchOperation[], more);
      return keys.map(async (_, index) => (await results)[index]);
    },
  };
};

const TRANSACTIONS: readonly Maker[] = [
  (pick, id) => {
    const isChecked = pick([true, false]);
    return {
      name: "commit",
      options: { isChecked },
      ...on(pick, "atomic", 2),
      run: (client, [first, second = first], more) => {
        const transaction = client.transaction().put(first.name, `commit ${id}`).add(second.name);
        if (isChecked) transaction.check(first.name, first.context ? first.etag : null);
        return [transaction.commit(more)];
      },
    };
  },
  (pick, id) => ({
    name: "transact",
    ...on(pick, "atomic", 2),
    run: (client, keys, more) => [
      client.transact(
        namesOf(keys),
        (entries, transaction) => {
          for (const { key, value } of entries) transaction.put(key, `${value?.text()}+${id}`);
        },
        more,
      ),
    ],
  }),
];

/** What these calls return depends on their order, so only their success counts. */
function crowd(
  name: string,
  namespace: Namespace,
  initial: Initial,
  run: (client: GyreClient, key: Key, member: number, more: CallOptions) => Promise<unknown>,
  trace: (values: readonly string[], member: number) => number,
): Call {
  return {
    name,
    namespace,
    initial: [initial],
    isCrowd: true,
    parts: CROWD.map((member) => ({ keys: [0], trace: (values) => trace(values, member) })),
    run: (client, [key], more) =>
      CROWD.map((member) => run(client, key, member, more).then(() => "done")),
  };
}

const CROWDS: readonly Maker[] = [
  (pick) => ({
    name: "gets of one key",
    ...on(pick, pick(KINDS)),
    isRead: true,
    isCrowd: true,
    parts: CROWD.map(() => ({ keys: [0] })),
    run: (client, [key], more) => CROWD.map(() => client.get(key.name, more)),
  }),
  // Each put has the same context, and so becomes a sibling of the others.
  () =>
    crowd(
      "puts of one key",
      "plain",
      "number",
      (client, { name, context = null }, member, more) =>
        client.put(name, `member ${member}`, { context, ...more }),
      (values, member) => values.filter((value) => value === `member ${member}`).length,
    ),
  // Each add has a decimal digit of its own.
  (pick) =>
    crowd(
      "adds to one key",
      pick(["atomic", "counters"]),
      "missing",
      (client, { name }, member, more) => client.add(name, 10 ** member, more),
      ([sum = "0"], member) => Math.floor(Number(sum) / 10 ** member) % 10,
    ),
  () =>
    crowd(
      "updates of one key",
      "atomic",
      "missing",
      (client, { name }, member, more) =>
        client.update(name, ([value]) => `${value?.text() ?? ""}${member}`, more),
      ([digits = ""], member) => digits.split(String(member)).length - 1,
    ),
];

const BATCHABLE = [get, put, put, remove];
const OTHERS = [...OTHER_READS, ...CHANGES, batch, batch, ...TRANSACTIONS];

/** Draws the kind of each call. */
export const MIXES = {
  all: (pick, id) =>
    pick([pick(BATCHABLE), pick(BATCHABLE), pick(OTHERS), pick([...OTHERS, ...CROWDS])])(pick, id),
  /** For full batches. */
  batchable: (pick, id) => pick(BATCHABLE)(pick, id),
  /** All fit into one batch. */
  uniform: (pick, id) => ({
    name: "put",
    ...on(pick, "plain"),
    run: (client, [key], more) => [client.put(key.name, `put ${id}`, more)],
  }),
  large: (_pick, id) => ({
    name: "get",
    namespace: "plain",
    initial: [id % 8 === 7 ? "number" : "large"],
    isRead: true,
    run: (client, [key], more) => [client.get(key.name, more)],
  }),
} satisfies Record<string, Maker>;
