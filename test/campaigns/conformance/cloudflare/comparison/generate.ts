/** Seeded random operations on a few dozen keys. About one argument in twenty is wrong. */
import * as fc from "fast-check";
import type { Operation, Value } from "./perform.ts";

const DAY_SECONDS = 86_400;
/** In 2037: beyond every TTL used here, and within the 32 bits that a binding accepts. */
const DATE = 2_140_000_000;

/** The JSON string that follows a byte order mark in one of the values. */
export const AFTER_BOM = "after a BOM";

const pick = (...values: unknown[]) => fc.constantFrom(...values);
const mostly = <T>(usual: fc.Arbitrary<T>, rare: fc.Arbitrary<T>, weight = 19) =>
  fc.oneof({ arbitrary: usual, weight }, { arbitrary: rare, weight: 1 });
/** Undefined fields disappear in JSON. */
const sometimes = <T>(arbitrary: fc.Arbitrary<T>, weight: number) =>
  mostly<T | undefined>(fc.constant(undefined), arbitrary, weight);

const KEYS = [
  ...["a", "A", "ab", "user:1", "user:2", "user:10", "7", "12"],
  // What URLs treat specially.
  ...["a/", "a/b", "a//b", "/", "/a", "a/../b", "./a", "...", "a\\b", "a b", " a ", "a+b"],
  ...["%", "%2e%2e", "a%2Fb", "a?b=c&d", "a#b", "a;b", "a\nb", "a\0b", "\"'<>", "a_", "*"],
  // These sort differently in UTF-8 and in UTF-16, or are equal when normalized.
  ...["é", "e\u0301", "\uff5e", "😀", "\ufeffa"],
  // Routes of the server, and properties of every object.
  ...["bulk/get", "metrics", "v1/kv/default/a", "client/v4", "__proto__", "constructor"],
  ...["k".repeat(512), "é".repeat(256)],
];
const text = fc.string({ unit: "binary", maxLength: 12 });
const goodKey = mostly(
  pick(...KEYS),
  text.map((end) => `r${end}`),
  60,
);
const key = mostly(goodKey, pick("", ".", "..", "k".repeat(513), "é".repeat(257), 7, null));
const keys = mostly(
  fc.array(mostly(goodKey, key, 2), { minLength: 1, maxLength: 5 }),
  fc.constantFrom(0, 100, 101).map((length) => Array.from({ length }, (_, n) => `user:${n}`)),
);

const json = fc.jsonValue({ maxDepth: 2, stringUnit: fc.constantFrom(...'ab %"\\\né日😀') });
const value: fc.Arbitrary<Value> = mostly<Value>(
  fc.record({
    plain: mostly<unknown>(
      mostly(
        json.map((each) => JSON.stringify(each)),
        text,
        4,
      ),
      pick("", "1e400", "12345678901234567890", " [1] ", 5, true, null, {}, ["a"]),
      9,
    ),
  }),
  fc.record({
    hex: fc.uint8Array({ maxLength: 12 }).map((bytes) => Buffer.from(bytes).toString("hex")),
    // The larger ones exceed 256 KiB, above which Gyre stores a value in chunks.
    times: mostly(fc.constant(1), fc.constant(40_000), 40),
    form: fc.constantFrom("view", "buffer", "stream"),
  }),
  3,
);

const badNumber = pick(0, -1, 29, 2 ** 31, "soon", null);
const putOptions = fc.record({
  expirationTtl: sometimes(
    mostly(
      pick(DAY_SECONDS, 2 * DAY_SECONDS + 0.5, `${7 * DAY_SECONDS}`),
      fc.oneof(badNumber, pick(59, 59.9)),
      5,
    ),
    4,
  ),
  expiration: sometimes(mostly(pick(DATE, DATE + 1.5, 2 ** 31 - 1), badNumber, 5), 4),
  metadata: sometimes(
    mostly(
      json,
      pick(
        "x".repeat(1022),
        "x".repeat(1023),
        "é".repeat(511),
        "é".repeat(512),
        "\u007f",
        "\ud800",
        0,
        false,
        "",
      ),
      5,
    ),
    1,
  ),
});

/** A valid cacheTtl allows an old result, so it is used only with a key that is never written. */
function read(
  subject: fc.Arbitrary<unknown>,
  unwritten: unknown,
  type: fc.Arbitrary<string>,
): fc.Arbitrary<Operation> {
  const op = fc.constantFrom("get", "getWithMetadata");
  const options = fc.oneof(
    sometimes(type, 1),
    fc.record({ type, cacheTtl: sometimes(badNumber, 15) }),
  );
  const cached = fc.record({ cacheTtl: pick(30, 60.5, "60", 2 ** 31 - 1) });
  return mostly<Operation>(
    fc.record({ op, key: subject, options }),
    fc.record({ op, key: fc.constant(unwritten), options: cached }),
    40,
  );
}

const listOptions = fc.record({
  prefix: mostly(pick(undefined, null, "", "a", "a/", "a ", "a+", "user:1", "r", "é", "%"), key, 3),
  limit: mostly(pick(undefined, 1, 2, 3, 10, 1000), pick(0, -1, 2.5, "2", 1001, 2 ** 31, null), 9),
  cursor: sometimes(pick(null, "", "not a cursor"), 9),
});

const put = mostly<Operation>(
  fc.record({ op: fc.constant("put"), key, value, options: putOptions }),
  fc.constant({ op: "put", key: "ab", value: { plain: `\ufeff"${AFTER_BOM}"` } }),
  99,
);

const types = (usual: string[], wrong: string[]) =>
  mostly(fc.constantFrom(...usual), fc.constantFrom(...wrong));
const operation = fc.oneof(
  { weight: 7, arbitrary: put },
  { weight: 2, arbitrary: fc.record({ op: fc.constant("delete"), key }) },
  {
    weight: 6,
    arbitrary: read(key, "unwritten", types(["text", "json", "arrayBuffer", "stream"], ["blob"])),
  },
  { weight: 3, arbitrary: read(keys, ["unwritten"], types(["text", "json"], ["stream", "blob"])) },
  { weight: 2, arbitrary: fc.record({ op: fc.constant("list"), options: listOptions }) },
);

/** They have passed through JSON, so a Worker and a local adapter get exactly the same. */
export async function generate(seed: number, count: number): Promise<Operation[]> {
  const operations = await fc.sample(fc.noBias(operation), { seed, numRuns: count });
  return JSON.parse(JSON.stringify(operations));
}
