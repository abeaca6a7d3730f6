/**
 * Takes restore points of three nodes in a real S3 server, and restores them. Prints what an increment costs.
 *
 *     npm run campaign -- s3 [--server seaweedfs|minio] [--runtime node|bun|deno] [--keys 200000]
 *
 * Needs `weed` or `minio`, and `age` and `age-keygen`, on the PATH:
 * `micromamba create -p DIR -c conda-forge seaweedfs minio-server age`.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { readCommandLine } from "../support/command-line.ts";
import { RUNTIMES } from "../support/harness/dev-cluster.ts";
import { type CommandOptions, measureCommand } from "../support/harness/measured-command.ts";
import { askWhenReady, jsonOf, parallel } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { contentsOf, differences, fillSpecial } from "./cluster-backup.ts";
import { BUCKET, S3_SERVERS, startS3Server } from "./s3-servers.ts";

const PREFIX = "a b+c/é";
const PLACE = `s3://${BUCKET}/${PREFIX}`;
const BATCH_KEYS = 1_000;
/** For the third copies of the writes, and the checkpoints after them. */
const SETTLE_MS = 5_000;

const { server, runtime, keys } = await readCommandLine({
  name: "npm run campaign -- s3",
  description:
    "Takes restore points in an S3 server, restores them, and prints what an increment costs.",
  options: {
    server: { type: "choice", of: S3_SERVERS, default: "seaweedfs", description: "The S3 server" },
    runtime: {
      type: "choice",
      of: RUNTIMES,
      default: "node",
      description: "Of the nodes and the commands",
    },
    keys: { type: "count", default: 200_000, min: 1_000, description: "Keys of 100 bytes" },
  },
});

const source = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"], runtime });
const target = new ServeCluster({ nodes: 1, regions: ["home"], runtime });
const { directory } = source;
const s3 = await startS3Server(server, join(directory, "s3"));
const objectOf = (path: string): string => encodeURI(`${PREFIX}/${path}`).replace("+", "%2B");

function gyre(argv: readonly string[], options: CommandOptions = {}) {
  return measureCommand(runtime, argv, {
    environment: s3.environment("writer"),
    directory,
    ...options,
  });
}

function newIdentity(file: string): string {
  execFileSync("age-keygen", ["-o", file], { cwd: directory, stdio: "ignore" });
  return String(execFileSync("age-keygen", ["-y", file], { cwd: directory })).trim();
}

/** Writes every `step`th key. With `deletes`, a tenth of these writes are deletes. */
async function write(step: number, deletes: boolean): Promise<void> {
  const starts = Array.from(
    { length: Math.ceil(keys / step / BATCH_KEYS) },
    (_, at) => at * BATCH_KEYS,
  );
  await parallel(starts, 2, async (start) => {
    let ops = Array.from({ length: Math.min(BATCH_KEYS, keys / step - start) }, (_, at) => {
      const key = `key-${(start + at) * step}`;
      const text = JSON.stringify({ id: crypto.randomUUID(), note: "a value".padEnd(45) });
      return deletes && at % 10 === 0
        ? { op: "delete", key }
        : { op: "put", key, value: btoa(text) };
    });
    while (ops.length > 0) {
      const request = {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ ops }),
      };
      const response = await askWhenReady(
        `${source.node(0).url}/v1/batch/default?consistency=all`,
        request,
      );
      const { results } = jsonOf<{ results: { status: number }[] }>(response);
      ops = ops.filter((_, at) => results[at]?.status !== 204);
    }
  });
  await sleep(SETTLE_MS);
}

/** Of all nodes so far, from Linux's counts in hundredths of a second. */
function cpuMs(): number {
  const fields = source.nodes.map(
    ({ pid }) => readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [],
  );
  return fields.reduce((sum, field) => sum + 10 * (Number(field[11]) + Number(field[12])), 0);
}

async function addPoint(title: string, backup: readonly string[]) {
  const beforeMs = cpuMs();
  const { stdout, seconds } = await gyre([...backup, "--json"]);
  const point = JSON.parse(stdout) as {
    id: string;
    generation: string;
    keys: number;
    bytes: number;
  };
  const nodesMs = cpuMs() - beforeMs;
  console.log(
    `| ${title} | ${point.keys} | ${point.bytes} | ${nodesMs} ms | ${seconds.toFixed(1)} s |`,
  );
  return { ...point, nodesMs };
}

async function refused(
  code: number,
  text: RegExp,
  argv: readonly string[],
  more: object = {},
): Promise<void> {
  const { output } = await gyre(argv, {
    code,
    environment: { ...s3.environment("writer"), ...more },
  });
  assert.match(output, text);
  console.log(output.trim());
}

try {
  await source.start();
  const recipient = newIdentity("key.txt");
  const backup = [
    "backup",
    "--cluster",
    PLACE,
    "--url",
    source.node(0).url,
    "--encrypt-to",
    recipient,
  ];
  await write(1, false);
  console.log(
    "| point | keys | bytes | processor time of the nodes | duration |\n|---|---|---|---|---|",
  );
  const full = await addPoint("full", backup);
  await write(100, true);
  const changed = await addPoint("1 % changed", backup);
  assert.equal(changed.keys, keys / 100);
  assert.equal((await addPoint("nothing changed", backup)).keys, 0);
  const percent = (share: number): string => `${(100 * share).toFixed(1)} %`;
  console.log(
    `The increment took ${percent(changed.bytes / full.bytes)} of the bytes (goal: 3 %), and ${percent(changed.nodesMs / full.nodesMs)} of the processor time (goal: 10 %).`,
  );
  await fillSpecial(source.node(0).url, [300_000, 25 * 2 ** 20]);
  console.log((await gyre(backup)).output + (await gyre(["backup", "--list", PLACE])).output);

  const part = objectOf(`parts/${full.generation}/${changed.id}.000001.gz.age`);
  const input = Buffer.from(await (await s3.fetch(part)).arrayBuffer());
  const opened = execFileSync("sh", ["-c", "age -d -i key.txt | gzip -d"], {
    cwd: directory,
    input,
    maxBuffer: 2 ** 26,
  });
  assert.match(String(opened), /^\{"namespace":1,"key":"key-/);

  await target.start();
  const restore = ["restore", PLACE, "--url", target.node(0).url, "--identity-file"];
  newIdentity("other.txt");
  await refused(1, /holds no key/, [...restore, "other.txt"]);
  await refused(2, /No restore point had ended/, [
    ...restore,
    "key.txt",
    "--at",
    "2020-01-01T00:00Z",
  ]);
  await refused(1, /Check AWS_ACCESS_KEY_ID/, backup, { AWS_SECRET_ACCESS_KEY: "wrong" });
  await refused(1, /no bucket absent/, backup.with(2, "s3://absent/x"));
  await refused(1, /AccessDenied/, backup, s3.environment("reader"));
  const withBucket = `${s3.environment("writer")["AWS_ENDPOINT_URL"]}/${BUCKET}`;
  await refused(1, /includes the bucket/, backup, { AWS_ENDPOINT_URL: withBucket });
  await refused(2, /and this is the cluster/, backup.with(4, target.node(0).url));
  const restored = await gyre([...restore, "key.txt", "--quiet"], {
    environment: s3.environment("reader"),
  });
  console.log(`${restored.output}The restore took ${restored.seconds.toFixed(1)} s.`);
  assert.deepEqual(
    differences(await contentsOf(source.node(0).url), await contentsOf(target.node(0).url)),
    [],
  );

  const some = [
    "--namespace",
    "default",
    "--prefix",
    "key-99",
    "--allow-partial-prefix",
    "--into",
    "some",
    "--json",
  ];
  const names = Array.from({ length: keys }, (_, at) => at).filter((at) => at % 1_000 !== 0);
  assert.equal(
    JSON.parse((await gyre([...restore, "key.txt", ...some])).stdout).keys,
    names.filter((at) => `${at}`.startsWith("99")).length,
  );

  console.log((await gyre(["verify", PLACE, "--identity-file", "key.txt"])).output);
  await s3.fetch(part, { method: "DELETE" });
  await refused(1, /000001\.gz\.age is missing/, ["verify", PLACE]);
  console.log((await gyre([...backup, "--quiet"])).output);
  // The new point replaces the damaged ones once it is older than --keep, also by the bucket's whole seconds.
  await sleep(3_000);
  console.log((await gyre(["prune", PLACE, "--keep", "1s"])).output);
  assert.equal(JSON.parse((await gyre(["verify", PLACE, "--json"])).stdout).points, 1);
  console.log("All checks have passed.");
} finally {
  await s3.stop();
  await Promise.all([source.close(), target.close()]);
}
