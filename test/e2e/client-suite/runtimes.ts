/** The runtimes on which the suite runs. One that is missing fails its tests, and is never skipped. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { CHROMIUM, openPage } from "../../support/chromium.ts";
import { commandOf, type Runtime } from "../../support/harness/dev-cluster.ts";
import { freePorts } from "../../support/harness/ports.ts";
import type { Job, Outcome, Traits } from "./protocol.ts";

/** Before 2024-11-11, from when Workers accept the `cache` option of fetch. */
const OLD_COMPATIBILITY_DATE = "2024-09-23";

export interface Runner {
  run(job: Job): Promise<Outcome>;
  close(): Promise<void>;
}

export interface ClientRuntime {
  readonly name: string;
  readonly traits: Traits;
  /** `bundlePath` is a script that defines `suite`. `pageUrl` has the origin that the nodes allow. */
  start(bundlePath: string, pageUrl: string): Promise<Runner>;
}

const NONE: Traits = {
  resends: [],
  provesNotSent: false,
  hidesRefusal: false,
  hasHttpCache: false,
  throwsOnCacheMode: false,
};
const RESENDS: Traits = { ...NONE, resends: ["PUT", "DELETE", "POST"] };
const WORKER: Traits = { ...NONE, resends: ["DELETE"], hidesRefusal: true };

export const RUNTIMES: readonly ClientRuntime[] = [
  {
    name: "Node",
    traits: { ...NONE, provesNotSent: true },
    start: (path) => child("node", [path]),
  },
  {
    name: "Bun",
    traits: { ...NONE, resends: ["PUT", "DELETE"] },
    start: (path) => child("bun", [path]),
  },
  { name: "Deno", traits: RESENDS, start: (path) => child("deno", [path]) },
  { name: "workerd", traits: WORKER, start: (path) => workerd(path) },
  {
    name: `workerd as of ${OLD_COMPATIBILITY_DATE}`,
    traits: { ...WORKER, throwsOnCacheMode: true },
    start: (path) => workerd(path, OLD_COMPATIBILITY_DATE),
  },
  {
    name: "edge-runtime",
    // It is a sandbox inside Node, whose dispatcher the client cannot see.
    traits: NONE,
    start: (path) => child("node", [path, "edge-runtime"]),
  },
  {
    name: "Chromium",
    traits: { ...RESENDS, hidesRefusal: true, hasHttpCache: true },
    start: chromium,
  },
];

/** The runtimes whose fetch uses HTTP/2 unasked. They trust the authority in `caFile`. */
export function http2Runtimes(caFile: string): readonly ClientRuntime[] {
  const env = { NODE_EXTRA_CA_CERTS: caFile, DENO_CERT: caFile };
  return RUNTIMES.filter(({ name }) => name === "Node" || name === "Deno").map((runtime) => ({
    ...runtime,
    start: (path) => child(runtime.name.toLowerCase() as Runtime, [path], env),
  }));
}

async function workerd(bundlePath: string, ...date: string[]): Promise<Runner> {
  return await child("node", [bundlePath, "workerd", String(await freePorts(1)), ...date]);
}

async function child(runtime: Runtime, args: readonly string[], env = {}): Promise<Runner> {
  const [program, ...script] = commandOf(runtime, join(import.meta.dirname, "runner-child.ts"));
  const runner = spawn(program, [...script, ...args], {
    env: { ...process.env, DENO_NO_UPDATE_CHECK: "1", DO_NOT_TRACK: "1", ...env },
  });
  let errors = "";
  runner.stderr.on("data", (chunk) => {
    errors += chunk;
  });
  runner.stdin.on("error", () => undefined);
  const ended = once(runner, "close").catch((error) => {
    errors += error;
  });
  const lines = createInterface({ input: runner.stdout })[Symbol.asyncIterator]();
  const line = async (): Promise<string> => {
    const { done, value } = await lines.next();
    if (!done) return value;
    await ended;
    throw new Error(`The runtime has ended:\n${errors}`);
  };
  await line();
  return {
    run: async (job) => {
      runner.stdin.write(`${JSON.stringify(job)}\n`);
      return JSON.parse(await line());
    },
    close: async () => {
      runner.stdin.end();
      await ended;
    },
  };
}

async function chromium(bundlePath: string, pageUrl: string): Promise<Runner> {
  if (CHROMIUM === undefined) throw new Error("Cannot find Chromium: apt-get install chromium");
  const page = await openPage(pageUrl);
  await page.run(readFileSync(bundlePath, "utf8"));
  return {
    run: (job) => page.run(`suite.runCase(${JSON.stringify(job)})`) as Promise<Outcome>,
    close: () => page.close(),
  };
}
