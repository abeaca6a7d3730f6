/** etcd's requests and responses in protobuf. The field numbers are those of its rpc.proto and kv.proto. */

export interface EtcdRequest {
  /** The gRPC service and method. */
  readonly path: string;
  readonly fields: readonly Buffer[];
}

/** `revision` is that of the key's last change, and `version` counts its changes. */
export interface KeyValue {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
  readonly version: number;
}

export interface RangeOptions {
  /** Reads all keys that begin with the key, up to this many, without their values. */
  readonly listMax?: number;
  /** The asked member responds alone, and may be stale. */
  readonly isSerializable?: boolean;
}

export const WATCH_PATH = "/etcdserverpb.Watch/Watch";
const PUT_PATH = "/etcdserverpb.KV/Put";

const VARINT = 0;
const NESTED = 2;
const RELATIONS = { equal: 0, less: 2 } as const;
/** What a comparison looks at, and the field that holds its operand. */
const TARGETS = { version: { code: 0, field: 4 }, revision: { code: 2, field: 6 } } as const;

function varint(value: number): number[] {
  return value < 128 ? [value] : [128 | (value % 128), ...varint(Math.floor(value / 128))];
}

function field(number: number, value: number | string | readonly Buffer[]): Buffer {
  if (typeof value === "number") return Buffer.from([(number << 3) | VARINT, ...varint(value)]);
  const parts = typeof value === "string" ? [Buffer.from(value, "latin1")] : value;
  const bytes = parts.reduce((sum, { length }) => sum + length, 0);
  return Buffer.concat([Buffer.from([(number << 3) | NESTED, ...varint(bytes)]), ...parts]);
}

const endOf = (prefix: string): string => `${prefix}\xff`;

export function put(key: string, value: string | Buffer): EtcdRequest {
  return {
    path: PUT_PATH,
    fields: [field(1, key), field(2, typeof value === "string" ? value : [value])],
  };
}

export function range(key: string, { listMax, isSerializable }: RangeOptions = {}): EtcdRequest {
  const fields = [field(1, key)];
  if (listMax !== undefined) fields.push(field(2, endOf(key)), field(3, listMax), field(8, 1));
  if (isSerializable === true) fields.push(field(7, 1));
  return { path: "/etcdserverpb.KV/Range", fields };
}

export interface Comparison {
  readonly key: string;
  readonly target: keyof typeof TARGETS;
  readonly relation: keyof typeof RELATIONS;
  /** A missing key has the version and revision 0. */
  readonly operand: number;
}

/** Runs the puts and ranges of `success` if all comparisons hold, and otherwise those of `failure`. */
export function transaction(
  comparisons: readonly Comparison[],
  success: readonly EtcdRequest[],
  failure: readonly EtcdRequest[] = [],
): EtcdRequest {
  const compare = ({ key, target, relation, operand }: Comparison): Buffer[] => [
    field(1, RELATIONS[relation]),
    field(2, TARGETS[target].code),
    field(3, key),
    field(TARGETS[target].field, operand),
  ];
  const operation = ({ path, fields }: EtcdRequest) => field(path === PUT_PATH ? 2 : 1, fields);
  return {
    path: "/etcdserverpb.KV/Txn",
    fields: [
      ...comparisons.map((each) => field(1, compare(each))),
      ...success.map((each) => field(2, [operation(each)])),
      ...failure.map((each) => field(3, [operation(each)])),
    ],
  };
}

/** The message that adds a watch of a prefix to a stream of `WATCH_PATH`. */
export function createWatch(prefix: string): Buffer[] {
  return [field(1, [field(1, prefix), field(2, endOf(prefix))])];
}

/** The occurrences of a field. etcd's messages have no fields of a fixed width. */
function valuesOf(message: Buffer, wanted: number): (number | Buffer)[] {
  const values: (number | Buffer)[] = [];
  let at = 0;
  const next = (): number => {
    const byte = message[at++] ?? 0;
    return byte < 128 ? byte : byte - 128 + 128 * next();
  };
  while (at < message.length) {
    const [tag, value] = [next(), next()];
    const isNested = (tag & 7) === NESTED;
    if (tag >> 3 === wanted) values.push(isNested ? message.subarray(at, at + value) : value);
    if (isNested) at += value;
  }
  return values;
}

function nested(message: Buffer, number: number): Buffer[] {
  return valuesOf(message, number).filter((value) => typeof value !== "number");
}

/** An absent field is 0. */
function integer(message: Buffer, number: number): number {
  return valuesOf(message, number).find((value) => typeof value === "number") ?? 0;
}

function keyValue(message: Buffer): KeyValue {
  const text = (number: number): string => nested(message, number)[0]?.toString("latin1") ?? "";
  return {
    key: text(1),
    value: text(5),
    revision: integer(message, 3),
    version: integer(message, 4),
  };
}

/** `found` has the first key of each range that ran, or undefined if it found none. */
export function readTransaction(response: Buffer): {
  readonly hasSucceeded: boolean;
  readonly found: readonly (KeyValue | undefined)[];
} {
  const ranges = nested(response, 3).flatMap((operation) => nested(operation, 1));
  return {
    hasSucceeded: integer(response, 2) === 1,
    found: ranges.map((each) => nested(each, 2).map(keyValue)[0]),
  };
}

/** A stream confirms its watches in the order of their creation, and gives each an id. */
export function readWatch(response: Buffer): {
  readonly id: number;
  readonly isCreated: boolean;
  readonly isCanceled: boolean;
  readonly changed: readonly KeyValue[];
} {
  return {
    id: integer(response, 2),
    isCreated: integer(response, 3) === 1,
    isCanceled: integer(response, 4) === 1,
    changed: nested(response, 11).flatMap((event) => nested(event, 2).map(keyValue)),
  };
}
