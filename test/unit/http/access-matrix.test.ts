/**
 * Every route with every kind of token: who is admitted, and which status the others get. What is expected never comes
 * from a route's own `access`: only an admin token may use a route, unless this file says otherwise.
 */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import type { Grant, KeyRight } from "../../../src/core/access/permit.ts";
import { CLOUDFLARE_NAMESPACES as CF } from "../../../src/http/message/paths.ts";
import { ROUTES } from "../../../src/http/route-table.ts";
import type { Route } from "../../../src/http/routes/route.ts";
import { addToken, bearer } from "../../support/access-tokens.ts";
import type { FakeAccess } from "../../support/fake-access.ts";
import { createHttpWorld, type HttpWorld, problemOf, START_MS } from "../../support/http-world.ts";
import { gapsOf } from "../../support/openapi-check.ts";
import {
  ADMIN_REQUESTS,
  nameOf,
  type RouteRequest,
  targetOf,
} from "../../support/route-requests.ts";

const JSON_TYPE = { "content-type": "application/json" };
const PREFIX = "user:1/";
const KEY = `${PREFIX}name`;

const keys = (allow: readonly KeyRight[], namespace = "default", prefix = PREFIX): Grant[] => [
  { allow, namespace, prefix },
];
const ALL_OF_KEYS: readonly KeyRight[] = ["read", "list", "write"];
const cluster = (right: "metrics" | "backup" | "admin"): Grant[] => [
  { allow: [right], namespace: null, prefix: "" },
];

/** By name: the headers that the request comes with. */
const CALLERS = {
  none: () => ({}),
  garbage: () => bearer("gyre_no_token"),
  otherScheme: () => ({ authorization: "Basic dXNlcjpwYXNz" }),
  unknown: () => bearer(`gyre_${"0".repeat(16)}_${"0".repeat(40)}`),
  expired: (access: FakeAccess) =>
    bearer(addToken(access, cluster("admin"), { expiresAtMs: START_MS })),
  revoked: (access: FakeAccess) => bearer(addToken(access, cluster("admin"), { isRevoked: true })),
  otherNamespace: (access: FakeAccess) => bearer(addToken(access, keys(ALL_OF_KEYS, "other", ""))),
  otherPrefix: (access: FakeAccess) =>
    bearer(addToken(access, keys(ALL_OF_KEYS, "default", "user:2/"))),
  readOnly: (access: FakeAccess) => bearer(addToken(access, keys(["read"]))),
  listOnly: (access: FakeAccess) => bearer(addToken(access, keys(["list"]))),
  writeOnly: (access: FakeAccess) => bearer(addToken(access, keys(["write"]))),
  metrics: (access: FakeAccess) => bearer(addToken(access, cluster("metrics"))),
  backup: (access: FakeAccess) => bearer(addToken(access, cluster("backup"))),
  admin: (access: FakeAccess) => bearer(addToken(access, cluster("admin"))),
} as const;
type Caller = keyof typeof CALLERS;

const NOBODY: readonly Caller[] = [
  "none",
  "garbage",
  "otherScheme",
  "unknown",
  "expired",
  "revoked",
];

interface Row {
  readonly target: string;
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** For callers that are admitted. */
  readonly status: number;
  /** All callers, or the admitted ones. The others get 403 with a valid token, and 401 without. */
  readonly open: "all" | readonly Caller[];
}

const ANY_IN_DEFAULT: readonly Caller[] = ["otherPrefix", "readOnly", "listOnly", "writeOnly"];
/** A token sees only the namespaces that it may enter. */
const ANY_TOKEN: readonly Caller[] = [...ANY_IN_DEFAULT, "otherNamespace", "metrics", "backup"];
const BATCH = JSON.stringify({ ops: [{ op: "get", key: KEY }] });
const IN_PREFIX = `prefix=${PREFIX}`;

/** What differs from the default: for admin tokens only, in the namespace `default`, with the documented status. */
interface Exception extends RouteRequest, Partial<Pick<Row, "open" | "status">> {
  readonly namespace?: string;
}

const EXCEPTIONS: Readonly<Record<string, Exception>> = {
  "GET /v1/kv/{ns}/{key}": { open: ["readOnly"] },
  "PUT /v1/kv/{ns}/{key}": { open: ["writeOnly"], body: "x" },
  "DELETE /v1/kv/{ns}/{key}": { open: ["writeOnly"] },
  // The namespace is plain. The rights of each operation are tested in routes/kinds.test.ts.
  "POST /v1/kv/{ns}/{key}": { open: ["writeOnly"], query: "touch=true&ttl=1", status: 405 },
  "GET /v1/keys/{ns}": { open: ["listOnly"], query: IN_PREFIX },
  "GET /v1/watch/{ns}": { open: ["listOnly"], query: IN_PREFIX },
  // The item's status for a token of another prefix is tested below.
  "POST /v1/batch/{ns}": { open: ["otherPrefix", "readOnly", "writeOnly"], body: BATCH },
  // The namespace is plain. The rights of each operation are tested in routes/transaction-route.test.ts.
  "POST /v1/transaction/{ns}": {
    open: ["otherPrefix", "readOnly", "writeOnly"],
    body: BATCH,
    status: 400,
  },
  "GET /v1/namespaces": { open: ANY_TOKEN },
  "GET /v1/namespaces/{ns}": { open: [...ANY_IN_DEFAULT, "metrics"] },
  "GET /v1/namespaces/{ns}/owners": { open: [...ANY_IN_DEFAULT, "metrics"] },
  "DELETE /v1/namespaces/{ns}": { namespace: "other" },
  "GET /v1/cluster/explain/{ns}/{key}": { open: ["readOnly"] },
  "GET /v1/namespaces/{ns}/usage": { open: ["metrics"] },
  "GET /v1/cluster": { open: ["metrics"] },
  "GET /v1/cluster/traffic": { open: ["metrics"] },
  "GET /v1/cluster/usage": { open: ["metrics"] },
  "GET /v1/cluster/ring": { open: ["metrics"] },
  "GET /v1/cluster/change": { open: ["metrics"] },
  "GET /metrics": { open: ["metrics"] },
  "GET /v1/cluster/backup": { open: ["backup"] },
  "GET /v1/cluster/backup/records": { open: ["backup"] },
  "GET /v1/cluster/backup/positions": { open: ["backup"] },
  "POST /v1/cluster/backup/changes": { open: ["backup"] },
  "POST /v1/cluster/backup/success": { open: ["backup"] },
  "GET /v1/cluster/backup/tokens": { open: ["backup"] },
  "DELETE /v1/tokens/{id}": { status: 404 },
  "GET /livez": { open: "all" },
  "GET /readyz": { open: "all" },
  "GET /openapi.json": { open: "all" },
  "GET /docs": { open: "all" },
  "GET /": { open: "all" },
  [`GET ${CF}`]: { open: ANY_TOKEN },
  [`GET ${CF}/{ns}`]: { open: [...ANY_IN_DEFAULT, "metrics"] },
  [`PUT ${CF}/{ns}`]: { namespace: "other" },
  [`DELETE ${CF}/{ns}`]: { namespace: "other" },
  [`GET ${CF}/{ns}/values/{key}`]: { open: ["readOnly"] },
  [`PUT ${CF}/{ns}/values/{key}`]: { open: ["writeOnly"], body: "x" },
  [`DELETE ${CF}/{ns}/values/{key}`]: { open: ["writeOnly"] },
  [`GET ${CF}/{ns}/metadata/{key}`]: { open: ["readOnly"] },
  [`GET ${CF}/{ns}/keys`]: { open: ["listOnly"], query: IN_PREFIX },
  [`PUT ${CF}/{ns}/bulk`]: { open: ["writeOnly"], body: `[{"key":"${KEY}","value":""}]` },
  [`DELETE ${CF}/{ns}/bulk`]: { open: ["writeOnly"], body: `["${KEY}"]` },
  [`POST ${CF}/{ns}/bulk/delete`]: { open: ["writeOnly"], body: `["${KEY}"]` },
  [`POST ${CF}/{ns}/bulk/get`]: { open: ["readOnly"], body: `{"keys":["${KEY}"]}` },
};

function rowOf(route: Route): Row {
  const name = nameOf(route);
  const {
    namespace = "default",
    query,
    ...rest
  }: Exception = { ...ADMIN_REQUESTS[name], ...EXCEPTIONS[name] };
  const target = targetOf(name, { ns: namespace, key: KEY, id: "a".repeat(16) }, query);
  const [documented] = Object.keys(route.describe().responses);
  return { target, status: Number(documented), open: [], ...rest };
}

const ROWS = Object.fromEntries(ROUTES.map((route) => [nameOf(route), rowOf(route)]));

const BOUND = { status: 200, headers: { "gyre-binding": "default" } };
/** workerd's binding has no routes, because every path is a key. */
const BINDING_ROWS: Readonly<Record<string, Row>> = {
  "GET of a binding": { ...BOUND, target: `/${KEY}`, open: ["readOnly"] },
  "PUT of a binding": { ...BOUND, target: `/${KEY}`, body: "x", open: ["writeOnly"] },
  "DELETE of a binding": { ...BOUND, target: `/${KEY}`, open: ["writeOnly"] },
  "GET / of a binding": { ...BOUND, target: `/?prefix=${PREFIX}`, open: ["listOnly"] },
  "POST of a binding": {
    ...BOUND,
    target: "/bulk/get",
    body: `{"keys":["${KEY}"]}`,
    open: ["readOnly"],
  },
};

function wanted({ open, status }: Row, caller: Caller): number {
  if (open === "all" || caller === "admin" || open.includes(caller)) return status;
  return NOBODY.includes(caller) ? 401 : 403;
}

async function closedWorld(): Promise<HttpWorld> {
  const backup = () => Promise.resolve({ path: "/backups/1", manifest: {} });
  const world = await createHttpWorld({ backup });
  await world.call("PUT", "/v1/namespaces/other");
  await world.call("PUT", `/v1/kv/default/${KEY}`, { body: "value" });
  world.access.state = "closed";
  return world;
}

async function statusOf(
  world: HttpWorld,
  method: string,
  row: Row,
  caller: Caller,
): Promise<number> {
  const headers = { ...CALLERS[caller](world.access), ...JSON_TYPE, ...row.headers };
  const body = row.body === undefined ? {} : { body: row.body };
  const response = await world.call(method, row.target, { headers, ...body });
  // This table has every route, so it also compares each with /openapi.json. That lists HEAD only for a value.
  if (method !== "HEAD" && row.headers !== BOUND.headers) {
    expect(await gapsOf(method, row.target, response.clone())).toEqual([]);
  }
  const isRefused = response.status === 401 || response.status === 403;
  const hasError = isRefused && method !== "HEAD";
  if (hasError && (row.headers === BOUND.headers || row.target.startsWith("/client/"))) {
    expect(await response.json()).toMatchObject({ success: false, errors: [{ code: 10000 }] });
  } else if (hasError) {
    const { code } = await problemOf(response);
    expect(code).toBe(response.status === 401 ? "unauthorized" : "forbidden");
  }
  const challenge = response.headers.get("www-authenticate");
  expect(challenge !== null).toBe(isRefused);
  expect(challenge?.includes("insufficient_scope") ?? false).toBe(response.status === 403);
  return response.status;
}

describe("access to routes", () => {
  test("has no exception or request for a route that does not exist", () => {
    const named = Object.keys({ ...EXCEPTIONS, ...ADMIN_REQUESTS });
    expect(named.filter((name) => !(name in ROWS))).toEqual([]);
  });

  for (const [name, row] of Object.entries({ ...ROWS, ...BINDING_ROWS })) {
    test(`${name} gives each caller the expected status`, async () => {
      const [method = ""] = name.split(" ");
      for (const each of method === "GET" ? ["GET", "HEAD"] : [method]) {
        const world = await closedWorld();
        const answered: Record<string, number> = {};
        const right: Record<string, number> = {};
        for (const caller of Object.keys(CALLERS) as Caller[]) {
          answered[caller] = await statusOf(world, each, row, caller);
          right[caller] = wanted(row, caller);
        }
        expect(answered).toEqual(right);
      }
    });
  }

  for (const [name, row] of Object.entries({ ...ROWS, ...BINDING_ROWS })) {
    const { open, target, body } = row;
    if (open === "all" || open === ANY_TOKEN || !open.some((one) => ANY_IN_DEFAULT.includes(one)))
      continue;
    test(`${name} refuses a grant that has ended, and one for a newer namespace of that name`, async () => {
      const world = await closedWorld();
      const statusWith = async (binding: Partial<Grant>): Promise<number> => {
        const grants = keys(ALL_OF_KEYS).map((grant) => ({ ...grant, ...binding }));
        const headers = { ...bearer(addToken(world.access, grants)), ...JSON_TYPE, ...row.headers };
        const [method = ""] = name.split(" ");
        return (await world.call(method, target, { headers, ...(body && { body }) })).status;
      };
      expect([await statusWith({ isVoid: true }), await statusWith({ firstId: 9 })]).toEqual([
        403, 503,
      ]);
    });
  }

  test("an item of a batch is authorized like the single request", async () => {
    const world = await closedWorld();
    const ops = [
      { op: "get", key: KEY },
      { op: "put", key: `${PREFIX}other`, value: "" },
      { op: "get", key: "user:2/name" },
    ];
    const statuses = async (caller: Caller) => {
      const headers = { ...CALLERS[caller](world.access), ...JSON_TYPE };
      const body = JSON.stringify({ ops });
      const response = await world.call("POST", "/v1/batch/default", { headers, body });
      const { results } = (await response.json()) as { results: { status: number }[] };
      return results.map(({ status }) => status);
    };
    expect(await statuses("readOnly")).toEqual([200, 403, 403]);
    expect(await statuses("writeOnly")).toEqual([403, 204, 403]);
    expect(await statuses("otherPrefix")).toEqual([403, 403, 404]);
  });

  test("a key in ?key= is judged as one in the path", async () => {
    const world = await closedWorld();
    const headers = CALLERS.readOnly(world.access);
    const get = async (query: string) =>
      (await world.call("GET", `/v1/kv/default?key=${query}`, { headers })).status;
    expect(await get(encodeURIComponent(KEY))).toBe(200);
    expect(await get("user:2/name")).toBe(403);
  });

  test("the list of namespaces has the grants of a limited token, and of no other", async () => {
    const world = await closedWorld();
    const grantsOf = async (grants: Parameters<typeof addToken>[1]) => {
      const headers = bearer(addToken(world.access, grants));
      const response = await world.call("GET", "/v1/namespaces", { headers });
      return ((await response.json()) as { grants?: unknown }).grants;
    };
    const limited = [{ allow: ["list"], namespace: "default", prefix: "cart:" }] as const;
    expect(await grantsOf([{ allow: ["admin"], namespace: null, prefix: "" }])).toBeUndefined();
    expect(await grantsOf(limited)).toEqual(limited);
  });

  test("the list of namespaces shows those that the token opens", async () => {
    const world = await closedWorld();
    const names = async (caller: Caller) => {
      const headers = CALLERS[caller](world.access);
      const response = await world.call("GET", "/v1/namespaces", { headers });
      const { namespaces } = (await response.json()) as { namespaces: { name: string }[] };
      return namespaces.map(({ name }) => name);
    };
    expect(await names("otherNamespace")).toEqual(["other"]);
    expect(await names("readOnly")).toEqual(["default"]);
    expect(await names("metrics")).toEqual(["default", "other"]);
  });

  test("one file of the service makes all keys, from text that a permit has allowed", () => {
    const root = new URL("../../../src/", import.meta.url);
    const making = readdirSync(root, { recursive: true, encoding: "utf8" })
      .filter((name) => /^(?:http|service)\/.*\.ts$/.test(name))
      .filter((name) => readFileSync(new URL(name, root), "utf8").includes("makeKey"));
    // The first only decodes a key that another member has made in the second, and has sent over the local channel.
    expect(making.sort()).toEqual(["service/machine/machine-operations.ts", "service/targets.ts"]);
  });
});
