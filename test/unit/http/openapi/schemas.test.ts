import { expect, test } from "bun:test";
import { Ajv2020 } from "ajv/dist/2020.js";
import type { RebalancePlan, RebalanceView } from "../../../../src/cluster/rebalance/control.ts";
import type { NamespaceSettings } from "../../../../src/cluster/settings/namespace-settings.ts";
import type { Api } from "../../../../src/http/openapi/api.ts";
import { jsonSchemas } from "../../../../src/http/openapi/schemas.ts";
import type { AntiEntropyView } from "../../../../src/replication/anti-entropy/anti-entropy-figures.ts";
import type { ReapingView } from "../../../../src/replication/reaping/reaping.ts";
import type { RestoreView } from "../../../../src/replication/recovery/gap-check.ts";
import type { Explanation } from "../../../../src/replication/replica/requests.ts";
import type { Manifest } from "../../../../src/storage/directory/manifest.ts";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import { createHttpWorld } from "../../../support/http-world.ts";

type Leaf = string | number | boolean | null | undefined;
/** The field names at every depth, without their types. */
type Fields<T> = T extends Leaf ? 0 : { readonly [Key in keyof T]-?: Fields<NonNullable<T[Key]>> };
/** True if every value of T fits the schema, and the schema knows all fields of T. */
type Fits<T, Schema> = [T, Fields<Schema>] extends [Schema, Fields<T>] ? true : false;

// Checked by the compiler: a type that drifts from its schema fails here.
true satisfies Fits<RebalancePlan, Api<"Plan">>;
true satisfies Fits<RebalanceView, Api<"Change">>;
true satisfies Fits<Explanation, Api<"Explanation">>;
true satisfies Fits<AntiEntropyView, Api<"Cluster">["antiEntropy"]>;
// The keys of `kept` are open in the schema.
true satisfies Fits<Omit<ReapingView, "kept">, Omit<Api<"Cluster">["reaping"], "kept">>;
true satisfies Fits<RestoreView, Api<"Cluster">["restore"]>;
true satisfies Fits<Manifest, Omit<Api<"Backup">, "path">>;
true satisfies Fits<
  NamespaceSettings,
  Required<
    Omit<
      Api<"NamespaceSettings">,
      "policy" | "kind" | "windowSeconds" | "partitionKey" | "transactions" | "restoring" | "origin"
    >
  >
>;
false satisfies Fits<RebalancePlan & { added: 1 }, Api<"Plan">>;
false satisfies Fits<Omit<RebalancePlan, "bytes">, Api<"Plan">>;

const schemas = jsonSchemas();
const ajv = new Ajv2020({ allowUnionTypes: true, keywords: ["components"] });
ajv.addSchema({ components: { schemas } }, "api");

function errorsOf(name: string, value: unknown): unknown {
  ajv.validate(`api#/components/schemas/${name}`, value);
  return ajv.errors ?? [];
}

test("every schema is valid JSON Schema 2020-12", () => {
  for (const [name, schema] of Object.entries(schemas)) {
    expect([name, ajv.validateSchema(schema as object)]).toEqual([name, true]);
    expect(ajv.getSchema(`api#/components/schemas/${name}`)).toBeDefined();
  }
});

const GRANTS = [{ allow: ["read"], namespace: "*", prefix: "a:" }, { allow: ["metrics"] }];
const OPS = [
  { op: "get", key: "two" },
  { op: "put", key: "new", value: "AA==" },
];

test.each([
  ["GET", "/v1/cluster", "Cluster", null],
  ["GET", "/v1/cluster/ring", "Ring", null],
  ["GET", "/v1/cluster/traffic", "Traffic", null],
  ["GET", "/v1/cluster/usage", "Usage", null],
  ["GET", "/v1/namespaces/default/owners", "Owners", null],
  ["GET", "/v1/namespaces/default/usage", "NamespaceUsage", null],
  ["GET", "/v1/cluster/top", "Top", null],
  ["GET", "/v1/cluster/change", "Change", null],
  ["GET", "/v1/namespaces", "Namespaces", null],
  ["GET", "/v1/tokens", "Tokens", null],
  ["POST", "/v1/cluster/accept-gaps", "AcceptedGaps", null],
  ["GET", "/v1/quarantine", "Quarantine", null],
  ["GET", "/v1/quarantine/rows?values=true", "QuarantineRows", null],
  ["GET", "/v1/keys/default", "KeyPage", null],
  ["GET", "/v1/kv/default/two?conflict=siblings", "Siblings", null],
  ["GET", "/v1/kv/default/missing", "Problem", null],
  ["POST", "/v1/batch/default?conflict=siblings", "BatchAnswer", { ops: OPS }],
  ["POST", "/v1/tokens", "CreatedToken", { grants: GRANTS }],
  ["PUT", "/v1/namespaces/shop", "Namespace", { policy: { regions: { eu: 1 } } }],
] as const)("the response to %s %s fits the schema %s", async (method, target, name, body) => {
  const world = await createHttpWorld();
  const first = await world.call("PUT", "/v1/kv/default/two", { body: "first" });
  const stale = { "gyre-context": first.headers.get("gyre-context") ?? "" };
  for (const text of ["a", "b"])
    await world.call("PUT", "/v1/kv/default/two", { headers: stale, body: text });
  const token = addToken(world.access, [{ allow: ["admin"], namespace: null, prefix: "" }]);
  const json = "application/json";
  const headers = { ...bearer(token), accept: json, "content-type": json };
  const init = body === null ? { headers } : { headers, body: JSON.stringify(body) };
  const response = await world.call(method, target, init);
  expect(errorsOf(name, await response.json())).toEqual([]);
});
