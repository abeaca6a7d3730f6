/** Every route with every kind of token: who is admitted, and which status the others get. A route without a row fails. */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import type { Grant, KeyRight } from "../../../src/core/access/permit.ts";
import { addToken, bearer } from "../../support/access-tokens.ts";
import type { FakeAccess } from "../../support/fake-access.ts";
import {
  createHttpWorld,
  type HttpWorld,
  NODE_A,
  problemOf,
  START_MS,
} from "../../support/http-world.ts";
import { gapsOf } from "../../support/openapi-check.ts";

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
const OPEN = { open: "all", status: 200 } as const;
const BATCH = JSON.stringify({ ops: [{ op: "get", key: KEY }] });
const NEW_TOKEN = JSON.stringify({ grants: [{ allow: ["read"], namespace: "default" }] });

const PLAN = '{"plan":"join@1"}';

const TITLE = '{"title":"A title"}';
const CLOUDFLARE: readonly [method: string, path: string, open: Row["open"], body?: string][] = [
  ["GET", "", [...ANY_IN_DEFAULT, "otherNamespace", "metrics", "backup"]],
  ["POST", "", [], TITLE],
  ["GET", "/{ns}", [...ANY_IN_DEFAULT, "metrics"]],
  ["PUT", "/{ns}", [], TITLE],
  ["DELETE", "/{ns}", []],
  ["GET", "/{ns}/values/{key}", ["readOnly"]],
  ["PUT", "/{ns}/values/{key}", ["writeOnly"], "x"],
  ["DELETE", "/{ns}/values/{key}", ["writeOnly"]],
  ["GET", "/{ns}/metadata/{key}", ["readOnly"]],
  ["GET", "/{ns}/keys", ["listOnly"]],
  ["PUT", "/{ns}/bulk", ["writeOnly"], `[{"key":"${KEY}","value":""}]`],
  ["DELETE", "/{ns}/bulk", ["writeOnly"], `["${KEY}"]`],
  ["POST", "/{ns}/bulk/delete", ["writeOnly"], `["${KEY}"]`],
  ["POST", "/{ns}/bulk/get", ["readOnly"], `{"keys":["${KEY}"]}`],
];

function cloudflareRow([method, below, open, body]: (typeof CLOUDFLARE)[number]): [string, Row] {
  const path = `/client/v4/accounts/{account}/storage/kv/namespaces${below}`;
  const target = path
    .replace("{account}", "a")
    .replace("{ns}", open.length === 0 ? "other" : "default")
    .replace("{key}", KEY)
    .replace(/keys$/, `keys?prefix=${PREFIX}`);
  return [`${method} ${path}`, { target, status: 200, open, ...(body && { body }) }];
}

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

const ROWS: Readonly<Record<string, Row>> = {
  ...Object.fromEntries(CLOUDFLARE.map(cloudflareRow)),
  "GET /v1/kv/{ns}/{key}": { target: `/v1/kv/default/${KEY}`, status: 200, open: ["readOnly"] },
  "PUT /v1/kv/{ns}/{key}": {
    target: `/v1/kv/default/${KEY}`,
    body: "x",
    status: 204,
    open: ["writeOnly"],
  },
  "DELETE /v1/kv/{ns}/{key}": {
    target: `/v1/kv/default/${KEY}`,
    status: 204,
    open: ["writeOnly"],
  },
  // The namespace is plain. The rights of each operation are tested in routes/kinds.test.ts.
  "POST /v1/kv/{ns}/{key}": {
    target: `/v1/kv/default/${KEY}?touch=true&ttl=1`,
    status: 405,
    open: ["writeOnly"],
  },
  "GET /v1/keys/{ns}": {
    target: `/v1/keys/default?prefix=${PREFIX}`,
    status: 200,
    open: ["listOnly"],
  },
  "GET /v1/watch/{ns}": {
    target: `/v1/watch/default?prefix=${PREFIX}`,
    status: 200,
    open: ["listOnly"],
  },
  // The item's status for a token of another prefix is tested below.
  "POST /v1/batch/{ns}": {
    target: "/v1/batch/default",
    body: BATCH,
    status: 200,
    open: ["otherPrefix", "readOnly", "writeOnly"],
  },
  // The namespace is plain. The rights of each operation are tested in routes/transaction-route.test.ts.
  "POST /v1/transaction/{ns}": {
    target: "/v1/transaction/default",
    body: BATCH,
    status: 400,
    open: ["otherPrefix", "readOnly", "writeOnly"],
  },
  "GET /v1/namespaces": {
    target: "/v1/namespaces",
    status: 200,
    // A token sees only the namespaces that it may enter.
    open: [...ANY_IN_DEFAULT, "otherNamespace", "metrics", "backup"],
  },
  "GET /v1/namespaces/{ns}": {
    target: "/v1/namespaces/default",
    status: 200,
    open: [...ANY_IN_DEFAULT, "metrics"],
  },
  "GET /v1/namespaces/{ns}/owners": {
    target: "/v1/namespaces/default/owners",
    status: 200,
    open: [...ANY_IN_DEFAULT, "metrics"],
  },
  "PUT /v1/namespaces/{ns}": {
    target: "/v1/namespaces/default",
    body: "{}",
    status: 200,
    open: [],
  },
  "DELETE /v1/namespaces/{ns}": { target: "/v1/namespaces/other", status: 204, open: [] },
  "GET /v1/cluster": { target: "/v1/cluster", status: 200, open: ["metrics"] },
  "GET /v1/cluster/traffic": { target: "/v1/cluster/traffic", status: 200, open: ["metrics"] },
  "GET /v1/namespaces/{ns}/usage": {
    target: "/v1/namespaces/default/usage",
    status: 200,
    open: ["metrics"],
  },
  "GET /v1/cluster/usage": { target: "/v1/cluster/usage", status: 200, open: ["metrics"] },
  "GET /v1/cluster/top": { target: "/v1/cluster/top", status: 200, open: [] },
  "GET /v1/cluster/ring": { target: "/v1/cluster/ring", status: 200, open: ["metrics"] },
  "GET /v1/cluster/explain/{ns}/{key}": {
    target: `/v1/cluster/explain/default/${KEY}`,
    status: 200,
    open: ["readOnly"],
  },
  "GET /v1/cluster/change": { target: "/v1/cluster/change", status: 200, open: ["metrics"] },
  "POST /v1/cluster/plan": { target: "/v1/cluster/plan", body: "{}", status: 200, open: [] },
  "POST /v1/cluster/apply": { target: "/v1/cluster/apply", body: PLAN, status: 200, open: [] },
  "POST /v1/cluster/force": {
    target: "/v1/cluster/force",
    body: '{"lost":[]}',
    status: 200,
    open: [],
  },
  "POST /v1/cluster/abort": { target: "/v1/cluster/abort", status: 200, open: [] },
  "PUT /v1/cluster/copy-rate": {
    target: "/v1/cluster/copy-rate",
    body: '{"bytesPerSecond":1048576}',
    status: 200,
    open: [],
  },
  "POST /v1/backups": { target: "/v1/backups", status: 201, open: [] },
  "POST /v1/cluster/accept-gaps": { target: "/v1/cluster/accept-gaps", status: 200, open: [] },
  "GET /v1/cluster/backup": { target: "/v1/cluster/backup", status: 200, open: ["backup"] },
  "GET /v1/cluster/backup/records": {
    target: "/v1/cluster/backup/records",
    status: 200,
    open: ["backup"],
  },
  "POST /v1/cluster/backup/records": {
    target: `/v1/cluster/backup/records?restore=${"0".repeat(32)}`,
    status: 200,
    open: [],
  },
  "POST /v1/cluster/backup/check": { target: "/v1/cluster/backup/check", status: 200, open: [] },
  "GET /v1/cluster/backup/positions": {
    target: "/v1/cluster/backup/positions",
    status: 200,
    open: ["backup"],
  },
  "POST /v1/cluster/backup/changes": {
    target: "/v1/cluster/backup/changes",
    body: '{"since":{},"cursor":null}',
    status: 200,
    open: ["backup"],
  },
  "POST /v1/cluster/backup/success": {
    target: "/v1/cluster/backup/success",
    status: 200,
    open: ["backup"],
  },
  "GET /v1/cluster/backup/tokens": {
    target: "/v1/cluster/backup/tokens",
    status: 200,
    open: ["backup"],
  },
  "POST /v1/cluster/backup/tokens": {
    target: "/v1/cluster/backup/tokens",
    body: '{"tokens":[]}',
    status: 200,
    open: [],
  },
  "GET /v1/quarantine": { target: "/v1/quarantine", status: 200, open: [] },
  "GET /v1/quarantine/rows": { target: "/v1/quarantine/rows", status: 200, open: [] },
  "POST /v1/quarantine/drop": {
    target: "/v1/quarantine/drop",
    body: JSON.stringify({ node: NODE_A, ids: [] }),
    status: 200,
    open: [],
  },
  "GET /v1/tokens": { target: "/v1/tokens", status: 200, open: [] },
  "POST /v1/tokens": { target: "/v1/tokens", body: NEW_TOKEN, status: 201, open: [] },
  "DELETE /v1/tokens/{id}": { target: `/v1/tokens/${"a".repeat(16)}`, status: 404, open: [] },
  "GET /metrics": { target: "/metrics", status: 200, open: ["metrics"] },
  "GET /livez": { target: "/livez", ...OPEN },
  "GET /readyz": { target: "/readyz", ...OPEN },
  "GET /openapi.json": { target: "/openapi.json", ...OPEN },
  "GET /docs": { target: "/docs", ...OPEN },
  "GET /": { target: "/", ...OPEN },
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
  test("has a row for every route, and none for others", async () => {
    const { app } = await createHttpWorld();
    const routes = app.routes.map(({ method, path }) => `${method} ${path}`);
    expect(Object.keys(ROWS).sort()).toEqual(routes.sort());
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
