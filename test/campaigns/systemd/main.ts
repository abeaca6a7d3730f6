/**
 * `npm run campaign -- systemd [--only PART,...]`: runs the release's files under a real systemd and a real Docker, in an
 * emulated guest. It needs root on Linux for x64, the programs of `NEEDS`, and a Debian mirror for its first run.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import { lackOf } from "../evidence/needs.ts";
import { ADDRESSES, Machines } from "../setup/machines.ts";
import { runCores } from "./cores.ts";
import { buildGuest, Guest } from "./guest.ts";
import { runImage } from "./image.ts";
import { buildPreviousRelease } from "./previous-release.ts";
import { goToProduction } from "./production.ts";
import { uninstall, upgrade, upgradeBound, upgradeDynamicUser } from "./upgrades.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const NEEDS = ["root", "history", "debootstrap", "qemu-system-x86_64", "mkfs.ext4", "ip", "ssh"];

type Part = (guest: Guest, machines: Machines, program: string) => void | Promise<void>;
const PARTS: Readonly<Record<string, Part>> = {
  production: goToProduction,
  upgrade,
  "upgrade-bound": upgradeBound,
  "dynamic-user": upgradeDynamicUser,
  cores: runCores,
  image: runImage,
};

const { values } = parseArgs({ options: { only: { type: "string" }, help: { type: "boolean" } } });
const chosen = values.only?.split(",") ?? Object.keys(PARTS);
if (values.help || chosen.some((name) => !Object.hasOwn(PARTS, name))) {
  console.log(`Usage: npm run campaign -- systemd [--only ${Object.keys(PARTS).join()}]`);
  process.exit(values.help ? 0 : 2);
}
const missing = NEEDS.flatMap((need) => lackOf(need) ?? []);
if (missing.length > 0) {
  console.error(`Cannot run: this needs ${missing.join(", ")}`);
  process.exit(2);
}

/** Builds today's release and the previous one. Returns the path of today's executable. */
function buildPayload(payload: string): string {
  const [release, before] = [join(payload, "release"), join(payload, "old")];
  execFileSync(process.execPath, [join(ROOT, "scripts/build/release.mjs"), "--out", release]);
  buildPreviousRelease(before, join(before, "gyre"));
  return join(release, readdirSync(release).find((name) => name.includes("-node-")) ?? "");
}

buildGuest();
const payload = mkdtempSync(join(tmpdir(), "gyre-payload-"));
const machines = new Machines();
let guest: Guest | undefined;
try {
  const program = buildPayload(payload);
  await machines.start(ADDRESSES.slice(1));
  guest = new Guest(machines, payload);
  await guest.boot("with-disk");
  // The guest has one slow processor, on which a command that is starting would stall the node for seconds.
  guest.must("systemctl set-property ssh CPUWeight=10");
  for (const name of chosen) {
    const startMs = performance.now();
    await PARTS[name]?.(guest, machines, program);
    if (name !== "image") uninstall(guest);
    console.log(`${name}: passed in ${Math.round((performance.now() - startMs) / 1000)} s\n`);
  }
  console.log(`${chosen.length} passed, 0 failed`);
} catch (error) {
  console.error(guest?.run("journalctl --lines 60").stdout ?? "");
  throw error;
} finally {
  machines.close();
  rmSync(payload, { recursive: true, force: true });
}
