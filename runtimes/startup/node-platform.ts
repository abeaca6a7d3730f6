/** Finds out what a node tells its peers about the computer and the runtime under it. */

import process from "node:process";
import { isLoopback } from "../../src/config/loopback.ts";
import type { NodeConfig } from "../../src/config/node-config.ts";
import { readIfThere } from "../system/read-if-there.ts";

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
 * draws a boot id at each boot, and shows it to all its containers. Undefined on other systems.
 */
function kernelName({ read }: System): string | undefined {
  const bootId = read("/proc/sys/kernel/random/boot_id").trim();
  if (bootId === "") return undefined;
  return `boot-${bootId.replaceAll("-", "").slice(0, 12)}`;
}
