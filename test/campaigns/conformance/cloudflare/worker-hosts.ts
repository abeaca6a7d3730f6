/** Runs worker.ts with KV bindings to Gyre or to Miniflare. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { temporaryFolder } from "./temporary-folder.ts";
import type { Task } from "./worker.ts";
import { type RunningWorker, startWorkerd } from "./workerd.ts";

const COMPATIBILITY_DATE = "2026-07-01";
/** Bun.serve cannot set the HTTP reason phrase. */
const HAS_REASONS =
  process.env["E2E_RUNTIME"] !== "bun" || process.env["GYRE_URLS"]?.startsWith("https:") === true;

/** By the binding's name. */
type Targets = Readonly<Record<string, { readonly namespace: string; readonly token: string }>>;

function bundle(): string {
  const { outputFiles } = buildSync({
    entryPoints: [join(import.meta.dirname, "worker.ts")],
    bundle: true,
    format: "esm",
    external: ["node:*"],
    write: false,
  });
  return outputFiles.map(({ text }) => text).join("");
}

/** How an external service reaches the URL, given its HTTP options. */
function protocolOf({ protocol }: URL, options: string): string {
  if (protocol === "http:") return `http = ${options}`;
  const ca = JSON.stringify(readFileSync(process.env["NODE_EXTRA_CA_CERTS"] ?? "", "utf8"));
  return `https = (options = ${options}, certificateHost = "localhost", tlsOptions = (trustedCertificates = [${ca}]))`;
}

function configuration(url: URL, targets: Targets): string {
  const bindings = Object.keys(targets).map(
    (name) => `(name = "${name}", kvNamespace = "${name}")`,
  );
  const services = Object.entries(targets).map(
    ([name, { namespace, token }]) => `
    (name = "${name}", external = (address = "${url.host}", ${protocolOf(
      url,
      `(injectRequestHeaders = [
      (name = "Authorization", value = "Bearer ${token}"),
      (name = "Gyre-Binding", value = "${namespace}")])`,
    )})),`,
  );
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "worker.js", esModule = embed "worker.js")],
      compatibilityDate = "${COMPATIBILITY_DATE}",
      compatibilityFlags = ["nodejs_compat"],
      bindings = [(name = "REASONS", json = "${HAS_REASONS}"), ${bindings.join(", ")}])),
    (name = "internet", network = (allow = [])),${services.join("")}
  ],
  sockets = [(name = "http", http = (), service = "main")],
);`;
}

export function startOnGyre(url: string, targets: Targets): Promise<RunningWorker> {
  const folder = temporaryFolder();
  writeFileSync(join(folder, "worker.js"), bundle());
  writeFileSync(join(folder, "config.capnp"), configuration(new URL(url), targets));
  return startWorkerd(join(folder, "config.capnp"));
}

export async function startOnMiniflare(): Promise<RunningWorker> {
  const { Miniflare } = await import("miniflare");
  const miniflare = new Miniflare({
    host: "127.0.0.1",
    // Otherwise it downloads an example of `request.cf`.
    cf: false,
    telemetry: { enabled: false },
    enableDevRegistry: false,
    workers: [
      {
        config: {
          name: "main",
          compatibilityDate: COMPATIBILITY_DATE,
          compatibilityFlags: ["nodejs_compat"],
          manifest: {
            mainModule: "worker.js",
            modules: { "worker.js": { type: "esm", contents: bundle() } },
          },
          env: {
            KV: { type: "kv", id: "KV" },
            OTHER: { type: "kv", id: "OTHER" },
            REASONS: { type: "json", value: true },
          },
        },
      },
    ],
  });
  return { url: (await miniflare.ready).origin, stop: () => miniflare.dispose() };
}

/** Rejects with the Worker's error if the task fails. */
export async function ask<Result = void>({ url }: RunningWorker, task: Task): Promise<Result> {
  // workerd closes an idle connection after 5 s, possibly just as it is reused.
  const headers = { connection: "close" };
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(task) });
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as Result;
}
