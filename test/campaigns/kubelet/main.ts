/**
 * `npm run campaign -- kubelet [--release DIR]`: runs the chart and the released image under a real kubelet, in the
 * emulated guest of the campaign `systemd`. It installs the last release, deletes pods, and upgrades to today's.
 *
 * It needs root on Linux for x64, the programs of `NEEDS`, and a Debian mirror for its first run. Those of Kubernetes:
 * `micromamba create -p DIR -c conda-forge kubernetes-{helm,server,node,client} etcd coredns`.
 */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { readCommandLine } from "../../support/command-line.ts";
import { lackOf } from "../evidence/needs.ts";
import { KubernetesApi, kubectl } from "../kubernetes-api.ts";
import { Machines } from "../setup/machines.ts";
import { buildGuest, Guest } from "../systemd/guest.ts";
import { runChecks } from "./checks.ts";
import { addVolumes, CONTROL_PLANE, joinHost, packHost, startControlPlane } from "./host.ts";
import { buildReleased, packImages, versionIn } from "./images.ts";
import { NEEDS } from "./needs.ts";
import { Operator, PODS } from "./operator.ts";

const RELEASE = resolve(import.meta.dirname, "../../../scripts/build/release.mjs");
const LIFE_SECONDS = 7_200;
/**
 * Three nodes and a kubelet on one emulated processor miss the nodes' deadlines. So the guest is told that its cycle
 * counter runs at 6 GHz: at a real 2 GHz, its clock is three times slower, and every probe and timeout can keep its value.
 */
const SLOW_CLOCK = "tsc=reliable tsc_early_khz=6000000";

const { release } = await readCommandLine({
  name: "npm run campaign -- kubelet",
  description: "Runs the chart and the released image under a kubelet, in an emulated guest",
  options: {
    release: {
      type: "text",
      hint: "DIR",
      description: "The files of npm run release, instead of building them",
    },
  },
});
const missing = NEEDS.flatMap((need) => lackOf(need) ?? []);
if (missing.length > 0) {
  console.error(`Cannot run: this needs ${missing.join(", ")}`);
  process.exit(2);
}

function reportFailure(api: KubernetesApi, guest: Guest): void {
  console.error(guest.run("journalctl --lines 60").stdout);
  const logs = PODS.map((pod) => kubectl("logs", pod, "--tail=30"));
  for (const command of [kubectl("get", "events"), kubectl("get", "pods", "-o", "wide"), ...logs])
    console.error(api.attempt(command).stdout);
}

buildGuest();
const directory = mkdtempSync(join(tmpdir(), "gyre-kubelet-"));
const at = (name: string): string => join(directory, name);
const machines = new Machines();
try {
  if (release === undefined) execFileSync(process.execPath, [RELEASE, "--out", at("today")]);
  else cpSync(release, at("today"), { recursive: true });
  buildReleased(at("old"), at("today"));
  const [old, today] = [versionIn(at("old")), versionIn(at("today"))];
  mkdirSync(at("payload"));
  packImages(at("payload"), [at("old"), at("today")]);
  packHost(at("payload"));

  // The control plane runs in the bridge's namespaces, so it ends with them, as the guest does.
  await machines.start([]);
  const guest = new Guest(machines, at("payload"));
  const enter = ["nsenter", ...machines.enterBridge, "env", "-C", directory];
  const api = new KubernetesApi({
    directory,
    address: CONTROL_PLANE,
    enter,
    lifeSeconds: LIFE_SECONDS,
  });
  await Promise.all([guest.boot("without-disk", SLOW_CLOCK), startControlPlane(api, directory)]);
  try {
    await joinHost(api, guest);
    addVolumes(api, guest, PODS.length);
    api.run(kubectl("create", "namespace", "shop"));
    api.run(kubectl("label", "namespace/shop", "pod-security.kubernetes.io/enforce=restricted"));
    await runChecks(new Operator(api, today.program), old, today);
    console.log("1 passed, 0 failed");
  } catch (error) {
    reportFailure(api, guest);
    throw error;
  }
} finally {
  machines.close();
  rmSync(directory, { recursive: true, force: true });
}
