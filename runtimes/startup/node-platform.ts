/** Finds out what a node tells its peers about the computer and the runtime under it. */

import process from "node:process";
import { derivedHostName } from "../../src/config/host-names.ts";
import { isLoopback } from "../../src/config/loopback.ts";
import type { NodeConfig } from "../../src/config/node-config.ts";
import { bootIdOfPrivateTmp } from "../system/private-tmp.ts";
import { readIfThere } from "../system/read-if-there.ts";

const BOOT_ID = "/proc/sys/kernel/random/boot_id";
/** The managers that mount a boot id of their own over that file, as systemd names them. */
const SYSTEM_CONTAINERS = /^(?:lxc|systemd-nspawn)$/m;

interface System {
  readonly platform: string;
  readonly versions: Readonly<Record<string, string | undefined>>;
  readonly read: (path: string) => string;
}

export function platformOf(
  { host: given, peerUrl, durability }: Pick<NodeConfig, "host" | "peerUrl" | "durability">,
  system: System = { platform: process.platform, versions: process.versions, read: readIfThere },
): Pick<NodeConfig, "host" | "lacksFullFsync"> {
  // An address such as 10.0.0.300 fails later, at the listener, with a better message.
  const hostname = URL.canParse(peerUrl) ? new URL(peerUrl).hostname : "";
  // A cluster on loopback, such as that of `gyre dev`, is on one host by design.
  const isLocal = isLoopback(hostname.replace(/^\[|\]$/g, ""));
  const host = given ?? (isLocal ? undefined : kernelName(system));
  const isBunOnMacOs = system.platform === "darwin" && system.versions["bun"] !== undefined;
  return {
    ...(host !== undefined && { host }),
    ...(isBunOnMacOs && durability === "power" && { lacksFullFsync: true }),
  };
}

/**
 * The system's host name would not do: each container has its own, and cloned servers may all have the same. Linux
 * draws a boot id at each boot, and shows it to all its containers. Only a system container is shown one of its own.
 * Undefined on other systems.
 */
function kernelName({ read }: System): string | undefined {
  const mounts = read("/proc/self/mountinfo");
  // `ProcSubset=pid`, which the unit of 0.7.0 has, hides the file.
  const bootId = read(BOOT_ID).trim() || bootIdOfPrivateTmp(mounts);
  if (bootId === undefined) return undefined;
  const isOfContainer =
    mounts.includes(` ${BOOT_ID} `) || SYSTEM_CONTAINERS.test(read("/run/systemd/container"));
  return derivedHostName(isOfContainer ? "container" : "boot", bootId);
}
