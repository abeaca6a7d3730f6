/** Runs a Worker in the workerd of scripts/packages/edge-runtimes/. It can reach only loopback. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";

/** The JSON in this header of a request becomes its `cf`, which Cloudflare would add. */
export const CF_HEADER = "test-cf";

export interface WorkerOptions {
  /** The text of one ES module. */
  readonly script: string;
  readonly compatibilityDate: string;
  readonly compatibilityFlags?: readonly string[];
  /** The members of `env`, each a JSON value. */
  readonly bindings: Readonly<Record<string, unknown>>;
  /** The PEM text of the only CA that the Worker trusts. */
  readonly ca: string;
}

export interface Worker {
  readonly url: string;
  /** What workerd and the Worker's `console` have printed so far. */
  log(): string;
  stop(): Promise<void>;
}

function workerdPath(): string {
  const manifest = new URL("../../../scripts/packages/edge-runtimes/package.json", import.meta.url);
  try {
    return createRequire(manifest)("workerd").default;
  } catch (cause) {
    throw new Error("Cannot load workerd: run node scripts/check/test.mjs e2e-edge", { cause });
  }
}

function configOf({ compatibilityDate, compatibilityFlags = [], bindings }: WorkerOptions): string {
  const members = Object.entries(bindings).map(
    ([name, value]) => `(name = "${name}", json = ${JSON.stringify(JSON.stringify(value))})`,
  );
  // The service named "internet" receives the Worker's fetches.
  return `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "main", worker = (
          modules = [(name = "worker.js", esModule = embed "worker.js")],
          compatibilityDate = "${compatibilityDate}",
          compatibilityFlags = ${JSON.stringify(compatibilityFlags)},
          bindings = [${members.join(", ")}])),
        (name = "internet", network = (
          allow = ["local"],
          tlsOptions = (trustedCertificates = [embed "ca.pem"])))],
      sockets = [
        (name = "http", address = "127.0.0.1:0", http = (cfBlobHeader = "${CF_HEADER}"), service = "main")]);`;
}

/** Resolves when the Worker listens. Each call makes a new isolate, which ends with this process at the latest. */
export async function startWorker(options: WorkerOptions): Promise<Worker> {
  const program = workerdPath();
  const directory = mkdtempSync(join(tmpdir(), "gyre-workerd-"));
  writeFileSync(join(directory, "worker.js"), options.script);
  writeFileSync(join(directory, "ca.pem"), options.ca);
  writeFileSync(join(directory, "config.capnp"), configOf(options));
  const child = spawn(program, ["serve", join(directory, "config.capnp"), "--control-fd=3"], {
    stdio: ["ignore", "pipe", "pipe", "pipe"],
  });
  let log = "";
  for (const output of [child.stdout, child.stderr]) {
    output?.setEncoding("utf8").on("data", (text) => {
      log += text;
    });
  }
  const closed = once(child, "close");
  const kill = (): boolean => child.kill("SIGKILL");
  process.on("exit", kill);
  const stop = async (): Promise<void> => {
    process.off("exit", kill);
    kill();
    await closed;
    rmSync(directory, { recursive: true, force: true });
  };
  // workerd reports its port on the control descriptor once it listens.
  for await (const line of createInterface(child.stdio[3] as Readable))
    return { url: `http://127.0.0.1:${JSON.parse(line).port}`, log: () => log, stop };
  await stop();
  throw new Error(`workerd did not start:\n${log}`);
}
