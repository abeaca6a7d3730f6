/** Backups and restores in a mount namespace like that of a systemd service. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { lackOf } from "../campaigns/evidence/needs.ts";
import { bundledCommand } from "../support/harness/dev-cluster.ts";
import { freePorts } from "../support/harness/ports.ts";
import { askWhenReady } from "../support/harness/requests.ts";
import { E2E_RUNTIME } from "../support/harness/serve-cluster.ts";
import { ServeNode } from "../support/harness/serve-node.ts";

const PRIVATE = `systemd-private-${"0a".repeat(16)}-gyre.service-x7GhQ2/tmp`;
const MOUNTS = `set -e
mkdir -p ${PRIVATE}/inner private read-only data new-disk flaky begun/points
mount --bind ${PRIVATE} private
mount -t tmpfs -o ro none read-only
for disk in data new-disk flaky; do mount -t tmpfs none $disk; install -d -m 0700 -o 1 $disk/lost+found; done
install -d -m 0700 -o 1 foreign begun/points
ln -s private/missing backups; ln -s "$PWD/private/inner" link; ln -s loop loop; touch file
mkdir absent; echo "/dev/sdz $PWD/absent ext4 nofail 0 2" > fstab; mount --bind fstab /etc/fstab
echo mounted; read -r line`;
const AS_JOURNAL = 'JOURNAL_STREAM=$(stat -L -c %d:%i /proc/self/fd/2) exec "$@"';
const REMEDY = "root \\(uid 0\\) must own.*ReadWritePaths";
const DELETED = new RegExp(`^<3>.*private temporary.*${REMEDY}`, "m");
const READ_ONLY = new RegExp(`^<3>.*read-only file system.*${REMEDY}`, "m");
const UNMOUNTED = /^<3>.*\/etc\/fstab expects a disk at .*\/absent, and none is mounted/m;
const UNMOUNTED_AT_START = /Cannot start a new node in .*expects a disk at .*\/absent, and none/;
const DENIED = new RegExp(`^<3>.*permission denied.*${REMEDY}`, "m");

let enter: string[];
let node: ServeNode;
let unmount: () => Promise<void>;

const shell = (script: string): string =>
  String(execFileSync("nsenter", [...enter, "sh", "-c", script]));
/** Without capabilities, root is subject to file modes. */
const sandboxed = (): string[] => [
  ...enter,
  ...["setpriv", "--bounding-set=-all", "--inh-caps=-all", "sh", "-c", AS_JOURNAL, "sh"],
  ...bundledCommand(E2E_RUNTIME),
];

async function serve(data: string): Promise<void> {
  const [client = "", peer = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const flags = ["--data", data, "--listen", client, "--peer-listen", peer, "--partitions", "16"];
  node = new ServeNode(data, `http://${client}`, ["nsenter", ...sandboxed()], flags, {
    GYRE_BACKUPS: "backups",
  });
  await node.ready(100_000);
}

function start(line: string) {
  const env = { ...process.env, GYRE_URL: node.url };
  const child = spawn("nsenter", [...sandboxed(), ...line.split(" ")], { env, timeout: 100_000 });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk) => {
      output += chunk;
      child.emit("output");
    });
  }
  const prints = async (pattern: RegExp): Promise<void> => {
    while (!pattern.test(output)) await once(child, "output");
  };
  return { child, prints, ended: once(child, "close").then(([code]) => [code, output]) };
}

async function ends(line: string, code: number, output = /^/): Promise<void> {
  expect(await start(line).ended).toEqual([code, expect.stringMatching(output)]);
}

describe.skipIf(lackOf("root") !== null)("in a service's mount namespace", () => {
  beforeAll(async () => {
    const cwd = mkdtempSync(join(tmpdir(), "gyre-mounts-"));
    const holder = spawn("unshare", ["--mount", "sh", "-c", MOUNTS], { cwd });
    const closed = once(holder, "close");
    unmount = async () => {
      holder.stdin.end();
      await closed;
      rmSync(cwd, { recursive: true });
    };
    await once(holder.stdout, "data");
    enter = ["--target", String(holder.pid), "--mount", "--wd"];
    await serve("data");
    await askWhenReady(`${node.url}/v1/kv/default/key`, { method: "PUT", body: "kept" });
  });

  afterAll(async () => {
    await node?.stop();
    await unmount();
  });

  test.each<[string, number, RegExp]>([
    ["backup", 3, DELETED],
    ["backup --cluster private/a/b", 1, DELETED],
    ["backup --cluster link/../a --incremental", 1, DELETED],
    ["backup --cluster link --every 1s", 2, DELETED],
    ["export backups", 1, DELETED],
    ["backup --cluster read-only/a/b --every 1s", 2, READ_ONLY],
    ["backup --cluster foreign/a", 1, DENIED],
    ["backup --cluster begun --every 1s", 2, DENIED],
    ["backup --cluster absent/monday", 1, UNMOUNTED],
    ["backup --cluster absent/gyre --incremental", 1, UNMOUNTED],
    ["backup --cluster file --every 1s", 2, /not a directory/],
    ["backup --cluster loop --every 1s", 2, /symbolic links/],
  ])("gyre %s is refused", async (line, code, output) => {
    await ends(line, code, output);
    expect(shell("find private")).toBe("private\nprivate/inner\n");
  });

  test.each(["", " --cores 2"])(
    "gyre serve%s starts no new node without its disk",
    async (cores) => {
      const [client, peer] = await freePorts(2);
      const addresses = `--listen 127.0.0.1:${client} --peer-listen 127.0.0.1:${peer}`;
      await ends(`serve --data absent/gyre ${addresses}${cores}`, 1, UNMOUNTED_AT_START);
      expect(shell("find absent")).toBe("absent\n");
    },
  );

  test("a schedule outlasts a disk that is read-only for a while", async () => {
    const schedule = start("backup --cluster flaky --every 1s");
    try {
      await schedule.prints(/added the restore point/);
      shell("mount --bind -o ro flaky flaky");
      await schedule.prints(READ_ONLY);
      shell("umount --lazy flaky");
      await schedule.prints(/ReadWritePaths.*added the restore point/s);
    } finally {
      schedule.child.kill();
    }
    expect((await schedule.ended)[0]).toBe(0);
  });

  test("a node is backed up from one mount point and restored to another", async () => {
    shell("ln -sfn read-only backups");
    await ends("backup", 3, READ_ONLY);
    shell("mkdir lasting; ln -sfn lasting backups");
    await ends("backup", 0);
    await node.stop();
    await ends("backup --data data --to private/a", 1, DELETED);
    await ends("backup --data data --to copy", 0);
    await ends("restore copy --data absent/gyre --whole-cluster", 1, UNMOUNTED);
    await ends("restore copy --data new-disk --whole-cluster", 0);
    await serve("new-disk");
    await askWhenReady(`${node.url}/v1/kv/default/key`);
    await ends("get key", 0, /^kept/);
  });
});
