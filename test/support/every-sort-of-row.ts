/** A real single node on a chosen SQLite driver, and keys that give it each sort of row. */
import { createHash } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { withFreePorts } from "../../runtimes/embedded/free-ports.ts";
import { partsOfRuntime } from "../../runtimes/startup/parts-of-runtime.ts";
import { runNode, type StartedNode } from "../../runtimes/startup/run-node.ts";
import { createSystemEnv } from "../../runtimes/system/system-env.ts";
import { resolveEmbeddedConfig } from "../../src/config/embedded-config.ts";
import { WINDOW_SECONDS_MAX } from "../../src/core/base/limits.ts";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { FailStop, recordingLogger } from "./store-bench.ts";

const POLL_MS = 10;
/** Enough for interior pages in a table and in its index. */
const SMALL_KEYS = 60;
const LONG_KEY = "k".repeat(100);
/** The longest window, so that a test seldom sees it end. */
const COUNTERS = { kind: "counters", windowSeconds: WINDOW_SECONDS_MAX };

/** What a get returns for each path: its status, the number of siblings and a hash of the body. */
export type Served = Record<string, string>;

export class SingleNode {
  readonly #node: StartedNode;
  readonly #logger: ReturnType<typeof recordingLogger>;

  private constructor(node: StartedNode, logger: ReturnType<typeof recordingLogger>) {
    this.#node = node;
    this.#logger = logger;
  }

  /** Resolves once the node is ready, and has no restored rows left. */
  static async start(driver: SqliteDriver, data: string): Promise<SingleNode> {
    const logger = recordingLogger();
    const parts = { ...(await partsOfRuntime()), loadSqlite: () => Promise.resolve(driver) };
    const failStop = (reason: string, cause: unknown): never => {
      throw new FailStop(reason, { cause });
    };
    const env = { ...(await createSystemEnv(logger)), failStop };
    const options = { data, peerListen: "127.0.0.1:0", partitions: 16, warmUpMs: 0, open: true };
    const started = await withFreePorts(options, (chosen) =>
      runNode(parts, resolveEmbeddedConfig({ ...chosen }, []), { env }),
    );
    const node = new SingleNode(started, logger);
    while (node.errors.length === 0 && !(await node.#isSettled())) await pause(POLL_MS);
    return node;
  }

  /** The events that were logged as errors. */
  get errors(): string[] {
    return this.#logger.lines.filter(({ level }) => level === "error").map(({ event }) => event);
  }

  async #isSettled(): Promise<boolean> {
    if (!(await this.#fetch("GET", "/readyz")).ok) return false;
    const response = await this.send("GET", "/v1/cluster");
    const { reaping } = (await response.json()) as { reaping: { restoredRows: number } };
    return reaping.restoredRows === 0;
  }

  async #fetch(method: string, path: string, init: RequestInit = {}): Promise<Response> {
    const request = new Request(`http://localhost${path}`, { method, ...init });
    return await this.#node.fetch(request, { isDirect: true });
  }

  /** @throws Error unless it succeeds. */
  async send(method: string, path: string, init?: RequestInit): Promise<Response> {
    const response = await this.#fetch(method, path, init);
    if (response.ok) return response;
    throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
  }

  async read(paths: readonly string[]): Promise<Served> {
    const served: Served = {};
    for (const path of paths) {
      const headers = path.endsWith("/siblings") ? { accept: "application/json" } : {};
      const get = () => this.#fetch("GET", `${path}?conflict=siblings`, { headers });
      let response = await get();
      // A restored node is ready before it has moved its first rows.
      for (; response.status === 503 && this.errors.length === 0; response = await get()) {
        await pause(POLL_MS);
      }
      served[path] = `${response.status} ${await contentOf(response)}`;
    }
    return served;
  }

  stop(): Promise<void> {
    return this.#node.stop();
  }
}

async function contentOf(response: Response): Promise<string> {
  if (response.status === 300) {
    const { siblings } = (await response.json()) as { siblings: { value: string }[] };
    return siblings.map(({ value }) => atob(value)).join(" ");
  }
  if (!response.ok) return "";
  const text = await response.text();
  return text.length > 20 ? createHash("sha256").update(text).digest("hex") : text;
}

/** Returns the paths of the keys. */
export async function writeEverySortOfRow(node: SingleNode): Promise<string[]> {
  const paths = new Set<string>();
  const write = (method: string, key: string, init?: RequestInit, query = "") => {
    paths.add(`/v1/kv/${key}`);
    return node.send(method, `/v1/kv/${key}${query}`, init);
  };
  const headers = { "content-type": "application/json" };
  const create = (name: string, settings: object) =>
    node.send("PUT", `/v1/namespaces/${name}`, { headers, body: JSON.stringify(settings) });
  await create("atomic", { kind: "atomic" });
  await create("counters", COUNTERS);
  for (const namespace of ["default", "atomic"]) {
    await write("PUT", `${namespace}/empty`, { body: "" });
    await write("PUT", `${namespace}/small`, { body: "small" });
    await write("PUT", `${namespace}/overflowing`, { body: "overflowing ".repeat(1_000) });
    await write("PUT", `${namespace}/tombstone`, { body: "deleted" });
    await write("DELETE", `${namespace}/tombstone`);
  }
  await write("PUT", "default/large", { body: "large ".repeat(50_000) });
  const first = await write("PUT", "default/siblings", { body: "first" });
  const context = { "gyre-context": first.headers.get("gyre-context") ?? "" };
  for (const body of ["left", "right"]) {
    await write("PUT", "default/siblings", { body, headers: context });
  }
  await write("POST", "counters/hits", {}, "?add=7");
  await Promise.all(
    Array.from({ length: SMALL_KEYS }, (_, index) =>
      write("PUT", `default/${LONG_KEY}-${index}`, { body: `value ${index}` }),
    ),
  );
  // With a long key, a body that is stored in its row continues on an overflow page.
  await write("PUT", `default/${"long".repeat(128)}`, { body: "inline ".repeat(70) });
  return [...paths];
}
