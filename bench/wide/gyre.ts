/** One version of Gyre as its users have it: three nodes, its own client and adapters, and the command of its package. */
import { strict as assert } from "node:assert";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { Agent, type IncomingMessage, request } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import process from "node:process";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { bundleOf } from "../../scripts/build/cached-bundle.ts";
import type { GyreClient } from "../../src/client/client.ts";
import { freePortRange } from "../../test/support/harness/ports.ts";
import { endWithThis, PEER_PORT, runLoad, type Server, Workspace } from "../servers.ts";
import { loadOn } from "../usual.ts";
import { KEYS, keyOf, repeat, SMALL, textOf } from "./calls.ts";
import { type Counts, cpuUsOf, type Meter } from "./meter.ts";

interface Modules {
  "client/client.ts": typeof import("../../src/client/client.ts");
  "client/coordination/lock.ts": typeof import("../../src/client/coordination/lock.ts");
  "client/coordination/rate-limit.ts": typeof import("../../src/client/coordination/rate-limit.ts");
  "adapters/cloudflare.ts": typeof import("../../src/adapters/cloudflare.ts");
  "adapters/express-session.ts": typeof import("../../src/adapters/express-session.ts");
  "adapters/keyv.ts": typeof import("../../src/adapters/keyv.ts");
  "adapters/unstorage.ts": typeof import("../../src/adapters/unstorage.ts");
}

type ClientOptions = Partial<Parameters<Modules["client/client.ts"]["createClient"]>[0]>;

/** The slowest calls take seconds on a busy machine. */
const TIMEOUT_MS = 120_000;
const WARM_UP_SECONDS = 3;

/** The first client port of three nodes. */
export function freeClusterPort(): Promise<number> {
  return freePortRange([0, 1, 2].flatMap((index) => [index, index + PEER_PORT]));
}

export class Gyre implements Meter {
  readonly version: string;
  /** Of the namespace `default`, through the first node. */
  readonly client: GyreClient;
  readonly #root: string;
  readonly #workspace = new Workspace();
  readonly #servers: readonly Server[];
  readonly #agent = new Agent({ keepAlive: true });

  /** `root` has the version's `src`, `runtimes` and `bin`. */
  static async start(root: string): Promise<Gyre> {
    const gyre = new Gyre(root, await freeClusterPort());
    await Promise.all(gyre.#servers.map((server) => server.start()));
    await gyre.#warmUp();
    return gyre;
  }

  private constructor(root: string, port: number) {
    this.#root = root;
    this.version = JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version;
    const entry = bundleOf("node", root);
    // Without this flag, the first token would close the cluster to the other rows.
    const how = { entry, logLevel: "error", flags: ["--insecure-allow-anonymous"] };
    this.#servers = this.#workspace.cluster("node", "wide", port, how);
    // The audit log ignores the level.
    for (const server of this.#servers) server.logFile = this.pathOf(`${server.port}.log`);
    mkdirSync(this.pathOf("package"));
    cpSync(join(root, "bin"), this.pathOf("package/bin"), { recursive: true });
    symlinkSync(join(entry, "../.."), this.pathOf("package/dist"));
    this.client = this.connect({});
  }

  async #warmUp(): Promise<void> {
    await repeat(KEYS, SMALL.callers, (index) => this.client.put(keyOf(index), textOf(index)));
    for (const method of ["PUT", "GET"] as const)
      await runLoad({ ...loadOn(this.#servers, method, WARM_UP_SECONDS), keys: KEYS });
  }

  get ports(): number[] {
    return this.#servers.map(({ port }) => port);
  }

  get urls(): string[] {
    return this.ports.map((port) => `http://127.0.0.1:${port}`);
  }

  get secretFile(): string {
    return this.pathOf("wide-secret");
  }

  /** In a folder that is removed at the end. */
  pathOf(name: string): string {
    return join(this.#workspace.path, name);
  }

  module<Path extends keyof Modules>(path: Path): Modules[Path] {
    return createRequire(import.meta.url)(join(this.#root, "src", path));
  }

  connect(options: ClientOptions): GyreClient {
    const { createClient } = this.module("client/client.ts");
    return createClient({ endpoints: this.urls.slice(0, 1), timeoutMs: TIMEOUT_MS, ...options });
  }

  /** Runs `gyre` with a cache folder of its own, and returns its output. */
  async command(...args: string[]): Promise<string> {
    const { NODE_COMPILE_CACHE: _, ...inherited } = process.env;
    const env = { ...inherited, XDG_CACHE_HOME: this.pathOf("cache"), GYRE_URL: this.urls[0] };
    const words = [this.pathOf("package/bin/gyre.mjs"), ...args];
    const ran = promisify(execFile)(process.execPath, words, { cwd: this.pathOf("."), env });
    endWithThis(ran.child);
    return (await ran).stdout;
  }

  /** A request through node:http, which must succeed. */
  async http(
    method: string,
    path: string,
    body?: string,
    headers: Readonly<Record<string, string>> = {},
    port = this.ports[0],
  ): Promise<string> {
    const sent = request({ host: "127.0.0.1", port, method, path, headers, agent: this.#agent });
    const [response] = (await once(sent.end(body), "response")) as [IncomingMessage];
    const content = await text(response);
    const { statusCode = 0 } = response;
    assert(statusCode < 300, `${method} ${path} got ${statusCode}: ${content.slice(0, 200)}`);
    return content;
  }

  cpuUs(): number {
    return cpuUsOf(this.#servers);
  }

  async counts(): Promise<Counts> {
    const pages = await Promise.all(
      this.ports.map((port) => this.http("GET", "/metrics", undefined, {}, port)),
    );
    const sum = (pattern: RegExp): number =>
      pages
        .join("\n")
        .matchAll(pattern)
        .reduce((total, [, value]) => total + Number(value), 0);
    return {
      requests: sum(/^gyre_http_requests_total\{operation="(?!other|metrics)\S+ (\S+)/gm),
      peerRequests: sum(/^gyre_peer_requests_total\S* (\S+)/gm),
      scannedRows: sum(/^gyre_range_rows_total\S* (\S+)/gm),
    };
  }
}
