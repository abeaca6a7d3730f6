/** What `gyre setup` decides, checks and says about a machine's members (docs/operations/cores.md). */
import type { ServeConfig } from "../config/config.ts";
import { CORES_MAX, coresForAll } from "../config/config-cores.ts";
import { machineListeners } from "../config/config-members.ts";
import { isWildcard, urlOf } from "../config/config-values.ts";
import { isLoopback } from "../config/loopback.ts";
import { counted } from "../core/base/counted.ts";
import { decodeMachine, MACHINE_FILE } from "../offline/machine-directory.ts";
import { CliError } from "../program/platform/errors.ts";
import type { CliFiles, Platform } from "../program/platform/platform.ts";
import { type Setting, valuesOf } from "./drop-ins.ts";

/** Numbers of members, where 0 stands for a single node without a supervisor. */
export interface Cores {
  /** The cores that the unit may use. */
  readonly available: number;
  /** What `all` means for the unit, given its memory too. */
  readonly all: number;
  /** What the data directory last ran with. Null if no node has run there. */
  readonly before: number | null;
  readonly after: number;
  /** How many may have ports while the unit runs, with those that wait to join or to leave. */
  readonly running: number;
}

/** This command runs outside the unit, so the system does not apply the unit's limits to it. */
export function availableCores(
  platform: Platform,
  dropIns: readonly Setting[],
): Pick<Cores, "available" | "all"> {
  const cores = platform.usableCores();
  const percent = Number.parseFloat(valuesOf(dropIns, "CPUQuota").at(-1) ?? "");
  const quota = Number.isNaN(percent) ? cores : Math.max(1, Math.floor(percent / 100));
  const available = Math.min(cores, quota, CORES_MAX);
  const memoryBytes = platform.usableMemoryBytes();
  const limits = ["MemoryMax", "MemoryHigh"].map((name) =>
    limitBytes(valuesOf(dropIns, name).at(-1) ?? "", memoryBytes),
  );
  return { available, all: coresForAll(available, Math.min(memoryBytes, ...limits)) };
}

/** What `--cores all` stores. Memory limits only new members: repeating a command must not drain those that run. */
export function storedForAll(
  { available, all }: Pick<Cores, "available" | "all">,
  present: string | undefined,
): number {
  return Math.max(all, Math.min(available, Number(present) || 0));
}

/** A size as in systemd.resource-control(5). Anything else, such as `infinity`, is no limit. */
function limitBytes(text: string, memoryBytes: number): number {
  const [, figure, unit = ""] = /^(\d+(?:\.\d+)?) ?([KMGT%]?)B?$/.exec(text) ?? [];
  if (figure === undefined) return memoryBytes;
  const unitBytes = unit === "%" ? memoryBytes / 100 : 1024 ** ["", ..."KMGT"].indexOf(unit);
  return Number(figure) * unitBytes;
}

/** `present` is GYRE_CORES before this run. @throws CliError if the node would refuse its directory. */
export async function planCores(
  files: CliFiles,
  { cores, dataDirectory }: ServeConfig,
  limits: Pick<Cores, "available" | "all">,
  present: string | undefined,
): Promise<Cores> {
  const path = `${dataDirectory}/${MACHINE_FILE}`;
  const text = await files.readText(path);
  const record = text === undefined ? null : decodeMachine(path, text);
  const hasNode = (await files.sizeBytes(`${dataDirectory}/identity.json`)) !== undefined;
  const before = record?.cores ?? (hasNode ? 0 : null);
  const after = cores === "all" ? (record?.all ?? limits.all) : (cores ?? 0);
  const draining = (record?.leaving ?? []).map((index) => index + 1);
  const running = Math.max(before ?? 0, Number(present) || 0, ...draining);
  if (after > 0 || before === null || before <= 1) return { ...limits, before, after, running };
  throw new CliError(
    `${dataDirectory} has ${counted(before, "member")}, and the options lack GYRE_CORES. Give --cores ${before} to keep them, or fewer to let the rest hand off their data`,
  );
}

/** Where this machine's node answers requests from the machine itself. */
export function localUrl({ listen, peerListen }: ServeConfig): string {
  const { host, port } = listen ?? peerListen;
  return urlOf({ host: isWildcard(host) ? "127.0.0.1" : host, port });
}

/** Null unless a single node leaves cores idle. */
export function idleCoresHint({ available, all, after }: Cores): string | null {
  if (after > 0 || all === 1) return null;
  return `The node uses one of this machine's ${counted(available, "core")}. To use them all, give --cores all on every machine. That takes a restart and a rebalance: see docs/operations/production.md#use-more-cores.`;
}

/** How many members the machine runs, and which ports the firewall must let through. */
export function coresSummary(config: ServeConfig, { available, after }: Cores): string[] {
  if (after === 0) return [];
  const reachable = machineListeners(config, after).filter(
    ({ address }) => !isLoopback(address.host),
  );
  const line = (who: string, flags: readonly string[], isOwn: boolean): string[] => {
    const ports = reachable
      .filter(({ flag, member }) => flags.includes(flag) && (member !== null) === isOwn)
      .map(({ address }) => address.port)
      .sort((a, b) => a - b);
    return ports.length === 0 ? [] : [`  ${who}: ${ports.join(", ")}`];
  };
  const ports = [
    ...line("between the machines", ["peer-listen"], true),
    ...line("to clients", ["listen", "https-listen"], false),
    ...line("to clients that route, and between the machines", ["listen", "https-listen"], true),
    ...line("to health checks and Prometheus", ["health-listen"], false),
  ];
  return [
    `It runs ${counted(after, "member")} on ${counted(available, "core")}.${ports.length === 0 ? "" : " Open these ports:"}`,
    ...ports,
    ...(after > available ? ["Warning: more members than cores make each request slower."] : []),
  ];
}

/**
 * What a change of the number of members leaves to the operator, or null.
 * `gyre` completes a command, and `secretFlag` lets `gyre status` do without a token.
 */
export function stepsAfterChange(
  { before, after }: Cores,
  gyre: (words: string) => string,
  secretFlag: string,
): string | null {
  if (before === null || before === after || after === 0) return null;
  if (after < before) {
    return [
      "The surplus members now hand off their data, and then exit. Keep their ports open as long as this lists them:",
      `  ${gyre(`status --members ${secretFlag}`)}`,
    ].join("\n");
  }
  if (before > 0 && after > before) {
    return [
      "The new members join within two minutes, and receive their share of this machine's data. To follow that, with an admin token in GYRE_TOKEN:",
      `  ${gyre("cluster ring --wait")}`,
    ].join("\n");
  }
  return [
    "The change takes full effect with a plan. Make it on the other machines too, and then, with an admin token in GYRE_TOKEN:",
    `  ${gyre("cluster plan")}`,
    `  ${gyre("cluster apply PLAN --wait")}`,
  ].join("\n");
}
