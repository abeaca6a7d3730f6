/** Derives the configuration of each member of a machine from that of the machine. Pure. */

import { counted } from "../core/base/counted.ts";
import { WEIGHT_MIN } from "../core/layout/layout-checks.ts";
import { ConfigError } from "./config-error.ts";
import { isWildcard, type ListenAddress } from "./config-values.ts";
import type { NodeConfig } from "./node-config.ts";

const PORT_MAX = 65_535;

/** The part of a `ServeConfig` from which a member's own settings are derived. */
interface MachineConfig {
  readonly node: Omit<NodeConfig, "secrets">;
  readonly memberPortStep: number;
  readonly dataDirectory: string;
  readonly backupDirectory: string | null;
  readonly listen: ListenAddress | null;
  readonly https: { readonly listen: ListenAddress } | null;
  readonly peerListen: ListenAddress;
  readonly healthListen: ListenAddress | null;
}

type MemberSettings = Pick<
  MachineConfig,
  "node" | "dataDirectory" | "backupDirectory" | "peerListen" | "healthListen"
> & { readonly member: MemberConfig };

/** The place of a member on its machine. */
export interface MemberPlace {
  /** From 0. It is also the member's stripe. */
  readonly index: number;
  /** The N of `--cores N`. */
  readonly cores: number;
  /** Every member's index is below this. It exceeds `cores` while surplus members drain. */
  readonly count: number;
  /** The machine's label. */
  readonly machine: string;
  /** Private to the machine's user. */
  readonly channelDirectory: string;
  /** This start or an earlier one has told the member to leave, because `--cores` was lowered. */
  readonly isLeaving: boolean;
}

export interface MemberConfig extends MemberPlace {
  /** The machine's `--data`, which is also the directory of member 0. */
  readonly root: string;
  readonly portStep: number;
  /** The client port that only this member listens on. */
  readonly ownListen: ListenAddress | null;
  /** The same for HTTPS. Null without it. */
  readonly ownHttpsListen: ListenAddress | null;
}

/** A listener of a machine. */
export interface MachineListener {
  /** The option that its address is derived from. */
  readonly flag: "listen" | "https-listen" | "peer-listen" | "health-listen";
  /** Null if all members share it. */
  readonly member: number | null;
  readonly address: ListenAddress;
}

/** Member 0 keeps the machine's own directory, so that a single node becomes a machine without a move. */
export function memberDirectory(root: string, index: number): string {
  return index === 0 ? root : `${root}/members/${index}`;
}

/** What a member has in place of its machine's settings. @throws ConfigError as `checkMembers` does. */
export function memberSettings(machine: MachineConfig, place: MemberPlace): MemberSettings {
  checkMembers(machine, place);
  const { index, cores } = place;
  const { founders = [], replace: _, ...joining } = machine.node;
  const portStep = machine.memberPortStep;
  const seeds = [machine.node.peerUrl, ...machine.node.join, ...founders];
  // Only member 0 may create a cluster, or replace a node.
  const node = index === 0 ? machine.node : { ...joining, join: [...new Set(seeds)] };
  const member: MemberConfig = {
    ...place,
    root: machine.dataDirectory,
    portStep,
    ownListen: machine.listen && shifted(machine.listen, (index + 1) * portStep),
    ownHttpsListen: machine.https && shifted(machine.https.listen, (index + 1) * portStep),
  };
  const asMember = {
    machine: place.machine,
    stripe: index,
    cores,
    weight: machine.node.weight / cores,
    peerUrl: shiftedUrl(machine.node.peerUrl, index * portStep),
    ownUrl: ownUrlOf(machine.node.url, member),
  };
  return {
    node: { ...node, ...asMember },
    member,
    dataDirectory: memberDirectory(machine.dataDirectory, index),
    backupDirectory: machine.backupDirectory && memberDirectory(machine.backupDirectory, index),
    peerListen: shifted(machine.peerListen, index * portStep),
    // The supervisor listens there.
    healthListen: null,
  };
}

/** The advertised address of a member's own client port. `url` is that of its machine. */
export function ownUrlOf(url: string, member: Pick<MemberConfig, "index" | "portStep">): string {
  return shiftedUrl(url, (member.index + 1) * member.portStep);
}

/** All listeners of a machine with `count` members: first the shared ones, then each member's own. */
export function machineListeners(machine: MachineConfig, count: number): MachineListener[] {
  const listeners: MachineListener[] = [];
  const add = (
    flag: MachineListener["flag"],
    member: number | null,
    base: ListenAddress | null | undefined,
    steps: number,
  ): void => {
    if (base) listeners.push({ flag, member, address: shifted(base, steps * step) });
  };
  const step = machine.memberPortStep;
  add("health-listen", null, machine.healthListen, 0);
  add("listen", null, machine.listen, 0);
  add("https-listen", null, machine.https?.listen, 0);
  for (let index = 0; index < count; index++) {
    add("peer-listen", index, machine.peerListen, index);
    add("listen", index, machine.listen, index + 1);
    add("https-listen", index, machine.https?.listen, index + 1);
  }
  return listeners;
}

/** @throws ConfigError if ports would collide or not exist, or if the weight is too small to divide. */
export function checkMembers(
  machine: MachineConfig,
  { cores, count }: Pick<MemberPlace, "cores" | "count">,
): void {
  const step = machine.memberPortStep;
  const refuse = (reason: string): never => {
    throw new ConfigError(
      `Cannot run ${count} ${count === 1 ? "member" : "members"} with --member-port-step ${step}: ${reason}. ` +
        "Choose another step, or other ports",
    );
  };
  const listeners = machineListeners(machine, count);
  listeners.forEach((listener, position) => {
    const { port } = listener.address;
    if (port > PORT_MAX) refuse(`${nameOf(listener)} would be port ${port}, above ${PORT_MAX}`);
    const other = listeners.slice(0, position).find((each) => overlap(each, listener));
    if (other) refuse(`${nameOf(other)} and ${nameOf(listener)} would both be port ${port}`);
  });
  const { url, peerUrl, weight } = machine.node;
  for (const [advertised, steps] of [
    [url, count],
    [peerUrl, count - 1],
  ] as const) {
    const port = portOf(new URL(advertised)) + steps * step;
    if (port > PORT_MAX) refuse(`${advertised} would become port ${port}, above ${PORT_MAX}`);
  }
  if (weight / cores < WEIGHT_MIN) {
    throw new ConfigError(
      `Cannot divide --weight ${weight} among ${counted(cores, "member")}, want ${WEIGHT_MIN} or more for each`,
    );
  }
}

function nameOf({ flag, member }: MachineListener): string {
  return member === null ? `--${flag}` : `--${flag} of member ${member}`;
}

function overlap({ address: a }: MachineListener, { address: b }: MachineListener): boolean {
  return a.port === b.port && (a.host === b.host || isWildcard(a.host) || isWildcard(b.host));
}

function shifted({ host, port }: ListenAddress, by: number): ListenAddress {
  return { host, port: port + by };
}

function shiftedUrl(text: string, by: number): string {
  const url = new URL(text);
  url.port = String(portOf(url) + by);
  return url.origin + url.pathname.replace(/\/$/, "");
}

function portOf({ port, protocol }: URL): number {
  if (port !== "") return Number(port);
  return protocol === "https:" ? 443 : 80;
}
