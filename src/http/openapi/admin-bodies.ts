/**
 * Schemas of the admin request bodies. They validate requests and describe them in /openapi.json. Each is a function,
 * so that a node builds none at startup. An error text completes the sentence `Cannot read "field": want ...`.
 */
import * as z from "zod";
import { ALL_NAMESPACES, CLUSTER_RIGHTS, RIGHTS, type Right } from "../../core/access/permit.ts";
import { BACKUP_INTERVAL_MAX_MS } from "../../core/base/backup-age.ts";
import { base64Decode, utf8Length } from "../../core/base/bytes.ts";
import { parseRegionId } from "../../core/base/ids.ts";
import { parseNamespaceName } from "../../core/base/key-rules.ts";
import {
  COPIES_MAX,
  KEY_BYTES_MAX,
  QUARANTINE_ROWS_MAX,
  TOKEN_GRANTS_MAX,
  TOKEN_NAME_CHARACTERS_MAX,
  VALUE_BYTES_MAX,
  WINDOW_SECONDS_MAX,
} from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import {
  PARTITION_KEY_DELIMITERS,
  PARTITION_KEY_DEPTH_MAX,
} from "../../core/base/partition-key.ts";
import { CONSISTENCY_LEVELS } from "../../core/layout/consistency.ts";
import { KIND_NAMES } from "../../core/layout/namespace-kind.ts";
import { isDelimiter } from "../../core/layout/namespace-partition-key.ts";
import { CONFLICT_POLICIES } from "../../core/records/conflict.ts";

/** Ten years. A longer time is probably in the wrong unit. */
export const TTL_SECONDS_MAX = 315_360_000;
/** The end of the year 9999, the last date that can be formatted. */
const EXPIRES_SECONDS_MAX = 253_402_300_799;
/** At a lower rate, even a small cluster would take weeks to rebalance. */
const COPY_BYTES_PER_SECOND_MIN = 64 * 1024;
const COPY_BYTES_PER_SECOND_MAX = 2 ** 40;
const REQUESTS_PER_SECOND_MAX = 1_000_000_000;
const POLICY_NAME = /^[a-z0-9][a-z0-9=,_-]{0,62}$/;
const PLACEMENT_FORMS = '{ "n": 3 } or { "regions": { "eu": 2, "us": 1 } }';

function object<Shape extends z.ZodRawShape>(shape: Shape) {
  return z.strictObject(shape, `a JSON object { ${Object.keys(shape).join(", ")} }`);
}

const flag = () => z.boolean("true or false");
const oneOf = <T extends string>(names: readonly T[]) =>
  z.enum(names, `${names.slice(0, -1).join(", ")} or ${names.at(-1)}`);
const integer = (min: number, max: number) =>
  z.int(`a whole number from ${min} to ${max}`).min(min).max(max);
const limit = (max: number) =>
  z.int(`a whole number from 1 to ${max}, or null for no limit`).min(1).max(max).nullable();
const isNotEmpty = (record: object) => Object.keys(record).length > 0;

function placements() {
  const copies = integer(1, COPIES_MAX);
  const region = z.string().refine((name) => orNull(() => parseRegionId(name)) !== null);
  const want = "one or more regions, with names of 1 to 63 characters a-z, 0-9 and -";
  const regions = z.record(region, copies, want).refine(isNotEmpty, want);
  return [object({ n: copies }), object({ regions })] as const;
}

export const placement = () => z.union(placements(), PLACEMENT_FORMS);

export function partitionKey() {
  const wantDelimiter = `one of the ASCII punctuation marks ${PARTITION_KEY_DELIMITERS}`;
  return object({
    delimiter: z
      .string(wantDelimiter)
      .refine(isDelimiter, wantDelimiter)
      .describe("One ASCII punctuation mark."),
    depth: integer(1, PARTITION_KEY_DEPTH_MAX),
  }).describe(
    "Keys that are equal up to and including the `depth`-th `delimiter` have the same replicas. Fixed at creation.",
  );
}

export function namespaceBody() {
  const seconds = z.number(`a number from 0 to ${TTL_SECONDS_MAX}`);
  return object({
    policy: z.union([z.string(), ...placements()], `the name of a policy, ${PLACEMENT_FORMS}`),
    kind: oneOf(KIND_NAMES),
    windowSeconds: integer(1, WINDOW_SECONDS_MAX).describe(
      "Required for counters, and only there.",
    ),
    partitionKey: partitionKey().nullable(),
    transactions: flag().describe("Not needed: every atomic namespace has transactions."),
    restoring: flag().describe(
      "Used by gyre restore, with Gyre-Restore. True closes the namespace to clients, and false opens it again.",
    ),
    origin: z
      .string()
      .describe(
        "Used by gyre restore: `CLUSTER.ID` of the namespace whose keys it loads from another cluster's backup.",
      ),
    conflict: oneOf(CONFLICT_POLICIES),
    consistency: oneOf(CONSISTENCY_LEVELS),
    defaultTtlSeconds: seconds.min(0).max(TTL_SECONDS_MAX),
    valueBytesMax: integer(1, VALUE_BYTES_MAX),
    maxAgeSeconds: integer(0, TTL_SECONDS_MAX).nullable(),
    strict: flag(),
    bytesMax: limit(Number.MAX_SAFE_INTEGER).describe(
      "While one copy is larger, puts and adds get 409 quota_exceeded. Null for no quota.",
    ),
    requestsPerSecondPerNode: limit(REQUESTS_PER_SECOND_MAX).describe(
      "Further operations get 429 rate_limited. Null for no limit.",
    ),
    protected: flag().describe("Deleting the namespace gets 409 namespace_protected."),
    auditWrites: flag().describe("Log the key and the token's id of each write."),
  }).exactPartial();
}

export function grant() {
  const ofCluster = (right: Right) => (CLUSTER_RIGHTS as readonly Right[]).includes(right);
  const clusterRights = `${CLUSTER_RIGHTS.slice(0, -1).join(", ")} and ${CLUSTER_RIGHTS.at(-1)}`;
  const wantNamespace = `the name of a namespace, or "${ALL_NAMESPACES}" for all`;
  const wantRights = `a list of ${RIGHTS.join(", ")}, each once`;
  const wantPrefix = `a key prefix: text of at most ${KEY_BYTES_MAX} bytes`;
  return object({
    allow: z
      .array(oneOf(RIGHTS), wantRights)
      .min(1)
      .refine((rights) => new Set(rights).size === rights.length, wantRights),
    namespace: z
      .string(wantNamespace)
      .refine((name) => name === ALL_NAMESPACES || parseNamespaceName(name).ok, wantNamespace)
      .exactOptional()
      .describe(`A name, or ${ALL_NAMESPACES} for all. Not with ${clusterRights}.`),
    prefix: z
      .string(wantPrefix)
      .refine((text) => text.isWellFormed() && utf8Length(text) <= KEY_BYTES_MAX, wantPrefix)
      .exactOptional()
      .describe("Restricts the grant to keys with this prefix. Never empty: omit it for all keys."),
  })
    .refine(
      ({ allow, ...scope }) =>
        !allow.some(ofCluster) || (allow.every(ofCluster) && !isNotEmpty(scope)),
      `${clusterRights} in a grant without namespace, prefix or other rights: they are rights of the whole cluster`,
    )
    .refine(({ allow, namespace }) => allow.some(ofCluster) || namespace !== undefined, {
      path: ["namespace"],
      error: wantNamespace,
    });
}

export function tokenBody() {
  const wantName = `one line of at most ${TOKEN_NAME_CHARACTERS_MAX} characters`;
  // Lists and logs show a name on one line. The limit is in UTF-16 units, while zod's `max` counts code points.
  const isName = (name: string) =>
    name.length <= TOKEN_NAME_CHARACTERS_MAX && !/[\p{Cc}\p{Cs}\u2028\u2029]/u.test(name);
  return object({
    name: z.string(wantName).refine(isName, wantName).default(""),
    grants: z.array(grant(), `1 to ${TOKEN_GRANTS_MAX} grants`).min(1).max(TOKEN_GRANTS_MAX),
    expires: z
      .number("unix seconds, such as 1893456000, or null for never")
      .min(0)
      .max(EXPIRES_SECONDS_MAX)
      .nullable()
      .default(null)
      .describe("Unix seconds; null for never."),
    allowPartialPrefix: flag()
      .exactOptional()
      .describe(
        "Accept a prefix that ends in a letter or digit, although user:4 also opens user:42.",
      ),
  });
}

export function storedTokensBody() {
  const isBase64 = (text: string) => orNull(() => base64Decode(text)) !== null;
  const token = object({
    id: z.string("16 hex digits").regex(/^[0-9a-f]{16}$/),
    revoked: flag(),
    body: z.string("base64").refine(isBase64, "base64").describe("Its hash and grants, in base64."),
  });
  return object({ tokens: z.array(token, "a list of tokens") });
}

export function reinstateBody() {
  const wantName = "the name of a namespace";
  const id = () => integer(1, 0xffff_ffff);
  return object({
    namespace: z.string(wantName).refine((name) => parseNamespaceName(name).ok, wantName),
    deletedId: id().describe("The id of the deleted namespace, as in the list of tokens."),
    namespaceId: id().exactOptional().describe("412 unless the present namespace has this id."),
  });
}

export function memberPositions() {
  const id = z.string("32 hex digits").regex(/^[0-9a-f]{32}$/);
  const position = object({ database: id, sequence: integer(0, Number.MAX_SAFE_INTEGER) });
  return z
    .record(id, position.nullable(), "positions by node id")
    .describe("By storage member. Null if it is unknown.");
}

export function backupChangesBody() {
  const cursor = z.string("that of the previous page, or null").nullable();
  return object({ since: memberPositions(), cursor });
}

export function backupSuccessBody() {
  const intervalMs = integer(1, BACKUP_INTERVAL_MAX_MS).describe("The time until the next backup.");
  return object({ intervalMs }).partial();
}

export function quarantineDropBody() {
  const wantNode = "the whole id of the node that listed the rows";
  const wantIds = `a list of up to ${QUARANTINE_ROWS_MAX} ids of rows`;
  return object({
    node: z.string(wantNode).max(64, wantNode).describe("As in the page that listed the rows."),
    ids: z.array(z.string(wantIds), wantIds).max(QUARANTINE_ROWS_MAX, wantIds),
  });
}

const node = () => z.string('a node, such as "129b5f54"');
const nodes = (description: string) =>
  z.array(node(), 'a list of nodes, such as ["129b5f54"]').describe(description);

export function orderBody() {
  const wantPolicies = 'placements by policy name, such as { "default": { "n": 3 } }';
  return object({
    join: flag().describe("Add the waiting nodes, and apply new weights, zones and regions."),
    leave: nodes("Nodes that hand off their data and leave."),
    remove: nodes("Nodes that will never return."),
    stay: nodes("Leaving nodes that should stay after all."),
    replace: z.array(object({ node: node(), by: node() }), 'a list of { "node", "by" }'),
    // The decision on the order checks that policies with these names exist.
    policies: z
      .record(z.string().regex(POLICY_NAME), placement(), wantPolicies)
      .refine(isNotEmpty, wantPolicies)
      .describe(`New replication factors by name of placement policy, each ${PLACEMENT_FORMS}.`),
    acceptFewerCopies: flag(),
    acceptLoss: flag().describe("Continue with the remains of shards that lost too many owners."),
  }).exactPartial();
}

export const applyBody = () => object({ plan: z.string("the id of a plan") });
export const forceBody = () => object({ lost: nodes("Nodes that will never return.") });
export const copyRateBody = () =>
  object({ bytesPerSecond: integer(COPY_BYTES_PER_SECOND_MIN, COPY_BYTES_PER_SECOND_MAX) });
