/** Whole nodes in virtual time, in which `gyre doctor` finds nothing until a test adjusts them. */
import { expect } from "bun:test";
import type { Finding } from "../../src/cli/doctor/finding.ts";
import type { NodeOptions } from "../../src/node.ts";
import { createFakePlatform } from "./cli-platform.ts";
import { DistantCluster } from "./distant-cluster.ts";
import { LIVE_SECRET } from "./live-cluster.ts";

export const DAY_MS = 86_400_000;
export const GIB = 2 ** 30;
export const REGIONS = ["eu", "us", "ap"];

export type Adjust = (options: NodeOptions, index: number) => NodeOptions;

/** A production node: its own zone and address, a certificate, and half of its disk free. */
const healthy: Adjust = (options, index) => ({
  ...options,
  config: {
    ...options.config,
    zone: `z${index}`,
    peerUrl: `http://10.0.0.${index + 1}:${index + 1}`,
  },
  data: { ...options.data, freeSpace: () => ({ bytes: 100 * GIB, freeBytes: 50 * GIB }) },
  tls: {
    trouble: () => null,
    failedHandshakes: 0,
    allowsPlain: false,
    isDefault: false,
    plainRequests: 0,
    refusePlain: () => undefined,
    isReloadRefused: false,
    expiresAtMs: options.env.clock.wallMs() + 90 * DAY_MS,
  },
});

export const onSecond =
  (adjust: Adjust): Adjust =>
  (options, index) =>
    index === 1 ? adjust(options, index) : options;

/** A cluster with a token and a backup, unless `isBare`. */
export async function start(
  adjust: Adjust = (options) => options,
  regions = REGIONS,
  isBare = false,
) {
  const cluster = await DistantCluster.start(regions, 2, {}, (options, index) =>
    adjust(healthy(options, index), index),
  );
  const environment: Record<string, string> = {};
  const run = async (...argv: string[]) => {
    const platform = Object.assign(createFakePlatform(), { clock: cluster.clock, environment });
    platform.servers.set(cluster.live.url, cluster.live.server);
    platform.stored.set("secret", new TextEncoder().encode(LIVE_SECRET));
    const code = await cluster.settle(platform.run(...argv));
    return { code, out: platform.outText(), err: platform.errText() };
  };
  const succeed = async (...argv: string[]) => {
    const { code, out, err } = await run(...argv);
    expect([code, code === 0 ? "" : err]).toEqual([0, ""]);
    return out;
  };
  const examine = async (...flags: string[]) => {
    const { code, out } = await run("doctor", "--json", ...flags);
    const { findings } = JSON.parse(out) as { findings: Finding[] };
    expect(code).toBe(findings.some(({ severity }) => severity === "serious") ? 1 : 0);
    return findings.map(({ severity, check, problem }) => `${severity} ${check}: ${problem}`);
  };
  if (!isBare) {
    const create = ["token", "create", "operator", "--allow", "admin"];
    environment["GYRE_TOKEN"] = await succeed(...create, "--cluster-secret-file", "secret");
    await succeed("backup", "--cluster", "backups", "--incremental");
  }
  const idOf = (index: number) => cluster.live.nodes[index]?.nodeId.slice(0, 8) ?? "";
  return { cluster, run, succeed, examine, idOf, environment };
}
