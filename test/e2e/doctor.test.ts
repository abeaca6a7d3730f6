/** `gyre doctor`, `gyre status` and the health metrics on real processes, of this version and of a released one. */
import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VERSION } from "../../src/config/node-config.ts";
import { makeAuthority, makeCertificate } from "../support/certificates.ts";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { ask, until } from "../support/harness/requests.ts";
import {
  E2E_RUNTIME,
  ServeCluster,
  type ServeClusterOptions,
} from "../support/harness/serve-cluster.ts";
import { PREVIOUS_RELEASE } from "../support/harness/versions.ts";

const released = takeReleased();
afterAll(() => released?.remove());

async function withCluster(
  options: Partial<ServeClusterOptions>,
  act: (cluster: ServeCluster) => Promise<void>,
): Promise<void> {
  const cluster = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"], ...options });
  try {
    await cluster.start();
    await act(cluster);
  } finally {
    await cluster.close();
  }
}

function gyre(url: string, ...args: string[]) {
  const [program, ...words] = gyreCommand(E2E_RUNTIME);
  return spawnSync(program, [...words, ...args, "--url", url], { encoding: "utf8" });
}

/** The machine's disks are not the test's business, and these clusters have no token and no backup. */
function doctor(url: string) {
  return gyre(url, "doctor", "--ignore", "access,backup,disk-space,disk-speed");
}

function untilMetric(url: string, line: RegExp): Promise<true> {
  return until(`${line} at ${url}`, async () => {
    return line.test((await ask(`${url}/metrics`)).body.toString()) || undefined;
  });
}

test.skipIf(released === null)("a mixed cluster shows its versions and hosts", async () => {
  const program = (index: number) =>
    (index === 2 ? released?.command(E2E_RUNTIME) : undefined) ?? gyreCommand(E2E_RUNTIME);
  const environment = { GYRE_HOST_NAME: "worker-1", GYRE_HOLD_CLUSTER_VERSION: "true" };
  await withCluster({ program, environment }, async (cluster) => {
    const [now = "", , old = ""] = cluster.nodes.map(({ url }) => url);
    await untilMetric(
      now,
      new RegExp(`^gyre_member_versions\\{version="${PREVIOUS_RELEASE}"\\} 1$`, "m"),
    );
    const versionsAt = (url: string) =>
      [...gyre(url, "status").stdout.matchAll(/ [0-9a-f]{8} {2}(.+)$/gm)].map(([, text]) => text);
    // Sorted by region: ap, eu, us.
    for (const url of [now, old])
      expect(versionsAt(url)).toEqual([PREVIOUS_RELEASE, VERSION, VERSION]);
    await until("the hosts of all nodes", async () => {
      const text = (await ask(`${now}/v1/cluster`)).body.toString();
      return text.match(/"host":"worker-1"/g)?.length === 3 || undefined;
    });
    for (const url of [now, old]) {
      expect(doctor(url).stdout).toContain(
        `WARNING (versions) Upgrade to ${VERSION} unfinished: this member still runs ${PREVIOUS_RELEASE}`,
      );
    }
    const stop = gyre(old, "cluster", "can-stop", now, "--wait", "--give-up-after", "2m");
    expect(stop.stdout).toMatch(/ can be stopped now\n$/);
    expect(stop.status).toBe(0);
    expect(gyre(old, "doctor").stdout).toContain(
      "WARNING (access) The cluster has no access token",
    );
  });
});

test("a stop, a kill, a lost database and a certificate near its end all show", async () => {
  const directory = mkdtempSync(join(tmpdir(), "gyre-doctor-"));
  makeAuthority(directory, "ca");
  makeCertificate(directory, "node", "ca", { days: 10 });
  const flags = Object.entries({ cert: "node.pem", key: "node.key", ca: "ca.pem" }).flatMap(
    ([name, file]) => [`--peer-${name}`, join(directory, file)],
  );
  const runtime = E2E_RUNTIME === "deno" ? "node" : E2E_RUNTIME;
  await withCluster({ flags, runtime }, async (cluster) => {
    const { url } = cluster.node(0);
    expect(doctor(url).stdout.match(/^WARNING \(certificates\)/gm)).toHaveLength(3);
    await untilMetric(url, /^gyre_unclean_starts_total 0$/m);

    await cluster.node(1).stop();
    await untilMetric(url, /^gyre_member_down\{.*reason="stopped"\} 1$/m);
    await untilMetric((await cluster.restart(1)).url, /^gyre_unclean_starts_total 0$/m);
    cluster.node(1).signal("SIGKILL");
    await untilMetric((await cluster.restart(1)).url, /^gyre_unclean_starts_total 1$/m);
    await cluster.untilAllUp();

    cluster.node(2).signal("SIGKILL");
    await untilMetric(url, /^gyre_member_down\{.*reason="failed"\} 1$/m);
    await untilMetric(url, /^gyre_members\{state="up"\} 2$/m);
    await untilMetric(url, /^gyre_log_events_total\{level="warn",event="member-down"\} [1-9]/m);
    // With a co-owner down, the rebuild cannot end.
    await cluster.node(1).stop();
    rmSync(join(cluster.dataOf(1), "gyre.db"));
    await cluster.restartFor(1, 0);
    await until("the rebuild to be reported", async () => {
      return (await ask(`${url}/v1/cluster`)).body.includes('"isRebuilding":true') || undefined;
    });
    const { status, stdout } = doctor(url);
    expect(
      stdout.match(/^SERIOUS \S+ Member \w+ \S+/gm)?.map((line) => line.replace(/Member \w+/, "")),
    ).toEqual([
      `SERIOUS (members)  (${cluster.peerUrlOf(2)})`,
      `SERIOUS (rebuilding)  (${cluster.peerUrlOf(1)})`,
    ]);
    expect(status).toBe(1);
  }).finally(() => rmSync(directory, { recursive: true }));
});
