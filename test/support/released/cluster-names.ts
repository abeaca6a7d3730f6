/** The public names that a running cluster shows: its OpenAPI document, metrics, JSON fields, headers and files. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ask, jsonOf, until } from "../harness/requests.ts";
import { ServeCluster } from "../harness/serve-cluster.ts";
import { createAdminToken } from "./operator.ts";

/** With one copy, the second node waits until an operator adds it. */
const FLAGS = ["--partitions", "16", "--copies", "1"];
/** The lowest rate allowed. With the values below, the rebalance outlasts the scenario. */
const COPY_BYTES_PER_SECOND = 64 * 1024;
const VALUES = 64;
const VALUE = "v".repeat(100_000);
const LARGE_VALUE = "v".repeat(300_000);
/** Headers that the runtime sets. */
const TRANSPORT_HEADERS = /^(date|connection|keep-alive|content-length|transfer-encoding)$/;

/** Starts a node, adds a second one, and reads every route before and during the rebalance. */
export async function namesOfCluster(program: readonly string[]): Promise<string[]> {
  const cluster = new ServeCluster({
    nodes: 2,
    founders: 1,
    regions: ["eu"],
    flags: FLAGS,
    program: () => program,
  });
  try {
    await cluster.start();
    const token = await createAdminToken(program, cluster);
    const recorder = new Recorder(cluster.node(0).url, token);
    cluster.add();
    await useKeys(recorder);
    await administer(recorder);
    const files = namesOfFiles(cluster.dataOf(0));
    await rebalance(recorder);
    const openApi = await recorder.text("/openapi.json");
    const metrics = await recorder.text("/metrics");
    return [
      ...[...recorder.names, ...files],
      ...[...namesInOpenApi(JSON.parse(openApi)), ...namesInMetrics(metrics)],
    ];
  } finally {
    await cluster.close();
  }
}

/** Sends requests and keeps the names of the headers and JSON fields in the responses. */
class Recorder {
  readonly names = new Set<string>();
  readonly #url: string;
  readonly #headers: Readonly<Record<string, string>>;

  constructor(url: string, token: string) {
    this.#url = url;
    this.#headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  }

  /** Records nothing. */
  async text(path: string): Promise<string> {
    return (await ask(this.#url + path, { headers: this.#headers })).body.toString();
  }

  /** `request` is a method and a path. The status is part of each name, so a request that starts to fail is noticed. */
  async send<T>(request: string, body?: object | string, headers = {}): Promise<T | undefined> {
    const [method = "", path = ""] = request.split(" ");
    const text = typeof body === "object" ? JSON.stringify(body) : body;
    const response = await ask(this.#url + path, {
      method,
      headers: { ...this.#headers, accept: "application/json", ...headers },
      ...(text === undefined ? {} : { body: text }),
    });
    const route = `${method} ${withoutIds(path.replace(/\?.*/, ""))} ${response.status}`;
    response.headers.forEach((_, name) => {
      if (!TRANSPORT_HEADERS.test(name)) this.names.add(`header ${name}`);
    });
    if (!response.headers.get("content-type")?.includes("json")) return undefined;
    const json = jsonOf<T>(response);
    for (const field of fieldPaths(json)) this.names.add(`json ${route} ${field}`);
    return json;
  }
}

async function useKeys(recorder: Recorder): Promise<void> {
  const plain = { "content-type": "text/plain", "gyre-metadata": "1" };
  const put = (key: string, value: string, headers = {}) =>
    recorder.send(`PUT /v1/kv/default?key=${key}&ttl=3600`, value, { ...plain, ...headers });
  for (let i = 0; i < VALUES; i++) await put(`key-${i}`, VALUE);
  await put("large", LARGE_VALUE);
  await put("small", "value");
  await put("small", "refused", { "if-none-match": "*" });
  await recorder.send("GET /v1/kv/default/small");
  await recorder.send("GET /v1/kv/default/missing");
  await recorder.send("GET /v1/keys/default?limit=1");
  await recorder.send("POST /v1/batch/default", {
    ops: [
      { op: "get", key: "small" },
      { op: "put", key: "batched", value: "AA==" },
      { op: "delete", key: "key-0" },
    ],
  });
  await recorder.send("GET /v1/cluster/explain/default/small");
}

async function administer(recorder: Recorder): Promise<void> {
  await recorder.send("PUT /v1/namespaces/shop", { defaultTtlSeconds: 60, maxAgeSeconds: 60 });
  await recorder.send("GET /v1/namespaces/shop");
  await recorder.send("GET /v1/namespaces");
  await recorder.send("DELETE /v1/namespaces/shop");
  const created = await recorder.send<{ id: string }>("POST /v1/tokens", {
    grants: [{ allow: ["read"], namespace: "default", prefix: "a:" }],
  });
  await recorder.send("GET /v1/tokens");
  await recorder.send(`DELETE /v1/tokens/${created?.id}`);
  await recorder.send("GET /v1/cluster", undefined, { authorization: "" });
  await recorder.send("POST /v1/backups");
  for (const path of ["/v1/quarantine", "/livez", "/readyz"]) await recorder.send(`GET ${path}`);
}

/** Polls match the text of responses, so that a renamed field is reported by the test instead of timing out here. */
async function rebalance(recorder: Recorder): Promise<void> {
  const untilShown = (path: string, pattern: RegExp) =>
    until(`${path} to match ${pattern}`, async () =>
      pattern.test(await recorder.text(path)) ? true : undefined,
    );
  const readCluster = async (): Promise<void> => {
    for (const view of ["", "/ring", "/change"]) await recorder.send(`GET /v1/cluster${view}`);
  };
  await untilShown("/v1/cluster/change", /"url".*"url"/);
  await readCluster();
  const plan = await recorder.send<{ id: string }>("POST /v1/cluster/plan", { join: true });
  await recorder.send("PUT /v1/cluster/copy-rate", { bytesPerSecond: COPY_BYTES_PER_SECOND });
  await recorder.send("POST /v1/cluster/apply", { plan: plan?.id });
  await untilShown("/v1/cluster/change", /"copying".*"copying"/);
  await readCluster();
  await recorder.send("POST /v1/cluster/abort", {});
}

function namesOfFiles(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" }).flatMap((path) => {
    const name = `file ${withoutIds(path)}`;
    if (!path.endsWith(".json")) return [name];
    const fields = fieldPaths(JSON.parse(readFileSync(join(directory, path), "utf8")));
    return [name, ...fields.map((field) => `${name} ${field}`)];
  });
}

/** Replaces ids and timestamps with `*`. */
function withoutIds(text: string): string {
  return text.replaceAll(/[0-9a-f]{13,}/g, "*");
}

function fieldPaths(value: unknown, path = "$"): string[] {
  if (Array.isArray(value)) return value.flatMap((item) => fieldPaths(item, `${path}[]`));
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, inner]) => {
    const field = `${path}.${withoutIds(key)}`;
    return [field, ...fieldPaths(inner, field)];
  });
}

function namesInMetrics(text: string): string[] {
  return text.split("\n").flatMap((line) => {
    if (line.startsWith("# TYPE ")) return [`metric ${line.slice("# TYPE ".length)}`];
    const [, metric, labels = ""] = /^(\w+)\{(.*)\}/.exec(line) ?? [];
    return [...labels.matchAll(/(\w+)="[^"]*"/g)].map(([, name]) => `label ${metric} ${name}`);
  });
}

type Tree = { readonly [key: string]: Tree | undefined };

function entriesOf(tree: Tree | undefined): [string, Tree][] {
  return Object.entries(tree ?? {}) as [string, Tree][];
}

function namesInOpenApi(document: Tree): string[] {
  const components = document["components"] ?? {};
  const resolve = (tree: Tree): Tree => {
    const [, , kind = "", name = ""] = String(tree["$ref"]).split("/");
    return components[kind]?.[name] ?? tree;
  };
  const bodyOf = (path: string, message: Tree | undefined): string[] =>
    entriesOf(message?.["content"]).flatMap(([type, { schema }]) =>
      schemaPaths(`${path} ${type} $`, schema),
    );
  const names = entriesOf(components["schemas"]).flatMap(([name, schema]) =>
    schemaPaths(`schema ${name}`, schema),
  );
  for (const [path, operations] of entriesOf(document["paths"])) {
    for (const [method, operation] of entriesOf(operations)) {
      const route = `route ${method.toUpperCase()} ${path}`;
      names.push(route, `${route} operation ${operation["operationId"]}`);
      for (const [, each] of entriesOf(operation["parameters"])) {
        const parameter = resolve(each);
        const name = `${route} ${parameter["in"]} ${parameter["name"]}`;
        names.push(...schemaPaths(name, parameter["schema"] ?? {}));
      }
      names.push(...bodyOf(`${route} body`, operation["requestBody"]));
      for (const [status, response] of entriesOf(operation["responses"])) {
        names.push(...bodyOf(`${route} ${status}`, resolve(response)));
        for (const [header] of entriesOf(resolve(response)["headers"])) {
          names.push(`header ${header.toLowerCase()}`);
        }
      }
    }
  }
  return names;
}

/** The paths of all fields and enum values. A reference is not followed: its schema is listed under its own name. */
function schemaPaths(path: string, schema: Tree | undefined): string[] {
  if (typeof schema !== "object") return [];
  const alternatives = ["oneOf", "anyOf", "allOf"].flatMap((key) => entriesOf(schema[key]));
  return [
    path,
    ...entriesOf(schema["enum"]).flatMap(([, value]) => (value === null ? [] : `${path}=${value}`)),
    ...entriesOf(schema["properties"]).flatMap(([key, inner]) =>
      schemaPaths(`${path}.${key}`, inner),
    ),
    ...schemaPaths(`${path}[]`, schema["items"]),
    ...schemaPaths(`${path}.*`, schema["additionalProperties"]),
    ...alternatives.flatMap(([, inner]) => schemaPaths(path, inner)),
  ];
}
