/**
 * The peak memory of the commands for restore points, at two sizes. A stand-in for the cluster computes its keys, so
 * that millions take minutes and not hours.
 *
 *     npm run bench:backup-memory [-- --runtime bun] [--keys 2000000]
 */
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { RUNTIMES } from "../test/harness/dev-cluster.ts";
import { measureCommand } from "../test/harness/measured-command.ts";
import { readCommandLine } from "../test/support/command-line.ts";
import { row } from "./usual.ts";

const CLUSTER = "c".repeat(32);
const PAGE_KEYS = 2_000;
/** The increment has this share of the keys, so that a restore has many to remember. */
const CHANGED_SHARE = 0.4;
const NAMESPACE = { name: "default", id: 1, policy: "default", placement: { n: 1 } };

const { runtime, keys: most } = await readCommandLine({
  name: "npm run bench:backup-memory --",
  description:
    "The peak memory of backup, verify and restore, with a tenth of the keys and with all",
  options: {
    runtime: { type: "choice", of: RUNTIMES, default: "node", description: "Of the commands" },
    keys: { type: "count", default: 2_000_000, description: "Keys of 100 bytes" },
  },
});

const valueFor = (key: string): string => key.padEnd(100, key);

function page(keys: number, cursor: string | null): string {
  // The first cursor is no number.
  const from = Number(cursor) || 0;
  const to = Math.min(keys, from + PAGE_KEYS);
  const head = {
    entries: to - from,
    cursor: to < keys ? `${to}` : null,
    progress: to / keys,
    gaps: [],
    incomplete: [],
  };
  const entries = Array.from({ length: to - from }, (_, at) => {
    const key = `key-${from + at}`;
    const siblings = [{ stamp: 1, bytes: 100, hash: "0".repeat(16) }];
    return `${JSON.stringify({ namespace: 1, key, siblings })}\n${valueFor(key)}`;
  });
  return `${JSON.stringify(head)}\n${entries.join("")}`;
}

function respond(
  keys: number,
  method: string,
  { pathname, searchParams }: URL,
  body: string,
): string | object {
  const nowMs = Date.now();
  switch (`${method} ${pathname.replace("/v1/cluster/backup", "")}`) {
    case "GET /records":
      return page(keys, searchParams.get("cursor"));
    case "POST /changes":
      return page(keys * CHANGED_SHARE, JSON.parse(body).cursor);
    case "GET /positions":
      return {
        members: {},
        starts: ["s"],
        tooOld: [],
        fromMs: nowMs,
        toMs: nowMs,
        graceMs: 86_400_000,
        writeLifeMs: 0,
        forced: 0,
      };
    case "GET /v1/keys/default":
      return { keys: [], complete: true };
    case "PUT /v1/namespaces/default":
      return NAMESPACE;
    case "POST /v1/batch/default": {
      const { ops } = JSON.parse(body) as { ops: { key: string }[] };
      return { results: ops.map(({ key }) => ({ status: 200, value: btoa(valueFor(key)) })) };
    }
    default:
      return {
        clusterId: CLUSTER,
        regions: ["a"],
        policies: { default: { n: 1 } },
        namespaces: [NAMESPACE],
        tokens: 0,
        unreached: [],
      };
  }
}

/** By command, in MiB. */
async function peaks(keys: number): Promise<Map<string, number>> {
  const server = createServer(async (request, response) => {
    const url = new URL(request.url ?? "", "http://stand-in");
    const result = respond(keys, request.method ?? "", url, await text(request));
    response.writeHead(200, { "gyre-cluster": CLUSTER, "content-type": "application/json" });
    response.end(typeof result === "string" ? result : JSON.stringify(result));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const directory = mkdtempSync(join(tmpdir(), "gyre-backup-memory-"));
  try {
    const identity = await generateIdentity();
    writeFileSync(join(directory, "key.txt"), identity);
    const environment = { GYRE_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
    const backup = [
      "backup",
      "--cluster",
      "points",
      "--encrypt-to",
      await identityToRecipient(identity),
    ];
    const found = new Map<string, number>();
    for (const [title, argv, says] of [
      ["full point", backup, `all ${keys} keys`],
      ["increment", backup, `${keys * CHANGED_SHARE} changed keys`],
      ["verify", ["verify", "points", "--identity-file", "key.txt"], "sound"],
      [
        "restore of both",
        ["restore", "points", "--identity-file", "key.txt"],
        `Restored ${keys} keys`,
      ],
    ] as const) {
      const { mib, output } = await measureCommand(runtime, argv, { environment, directory });
      if (!output.includes(says)) throw new Error(`The ${title} does not say "${says}": ${output}`);
      found.set(title, mib);
    }
    return found;
  } finally {
    server.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

const [few, many] = [await peaks(most / 10), await peaks(most)];
row("peak memory", `${most / 10} keys`, `${most} keys`, "ratio (goal: 1.2)");
row("---", "---", "---", "---");
for (const [title, mib] of few) {
  const more = many.get(title) ?? 0;
  row(title, `${mib} MiB`, `${more} MiB`, (more / mib).toFixed(2));
}
