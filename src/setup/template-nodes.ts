/**
 * Finds the nodes that run from `gyre@.service`, the template of 0.5.0 and older, and decides whether they can become
 * the members of one machine. Changes nothing.
 */
import { CliError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { CliFiles } from "../program/platform/platform.ts";
import { environmentOf, readDropIns, type Setting } from "./drop-ins.ts";
import { isWithin, mountPointOf, readMounts, resolvePath } from "./mounts.ts";
import { readVariables, type Variables } from "./options-file.ts";
import { DATA_DIRECTORY, OPTIONS_FILE, PRIVATE_DIRECTORY, UNIT_DIRECTORY } from "./paths.ts";
import { hasData } from "./private-directory.ts";

export interface TemplateNodes {
  /** The names after the @, such as `01`, in the order of the members. */
  readonly instances: readonly string[];
  /** The options with which a supervisor runs these nodes at their present addresses. */
  readonly variables: Variables;
}

const MANUAL = "docs/operations/systemd.md";
/** The supervisor's unit has their settings. */
const KNOWN_DROP_INS = ["one-a-core.conf", "10-user.conf"];
/** Each node has its own. The machine takes those of the first, and derives its members' from them. */
const PER_NODE = new Set(
  [
    ...["DATA", "BACKUPS", "CLUSTER_SECRET_FILE", "WEIGHT", "JOIN", "REPLACE"],
    ...["LISTEN", "HTTPS_LISTEN", "PEER_LISTEN", "HEALTH_LISTEN", "ADVERTISE", "ADVERTISE_PEER"],
  ].map((name) => `GYRE_${name}`),
);

export const stateDirectoryOf = (instance: string): string => `${DATA_DIRECTORY}-${instance}`;

/** Where the files are. For a dynamic user, the state directory is only a link. */
export async function dataDirectoryOf(machine: Machine, instance: string): Promise<string> {
  const entry = await machine.inspect(stateDirectoryOf(instance));
  const isPrivate = entry === undefined || entry.link !== undefined;
  return isPrivate ? `${PRIVATE_DIRECTORY}-${instance}` : stateDirectoryOf(instance);
}

/** @throws CliError unless all nodes run, agree on their options, and can be moved by renaming their directories. */
export async function findTemplateNodes(files: CliFiles, machine: Machine): Promise<TemplateNodes> {
  const instances = await findInstances(files);
  const environments: Variables[] = [];
  for (const instance of instances) {
    const unit = `gyre@${instance}`;
    if ((await machine.run(["systemctl", "is-active", unit])).output !== "active") {
      throw refusal(
        `${unit} is not running. Start it. If it has left the cluster, disable it and move ${await dataDirectoryOf(machine, instance)} and any link to it away`,
      );
    }
    environments.push(await readEnvironment(files, machine, instance));
    await checkMovable(files, machine, instance);
  }
  for (const path of [DATA_DIRECTORY, PRIVATE_DIRECTORY]) {
    if ((await machine.inspect(path))?.link !== undefined || (await hasData(files, machine, path)))
      throw refusal(`${path} is in use, and the members need that place`);
  }
  checkAgree(instances, environments);
  return { instances, variables: machineVariables(machine, environments) };
}

function refusal(reason: string): CliError {
  return new CliError(
    `Cannot adopt the nodes of gyre@.service: ${reason}. Nothing was changed. ${MANUAL} also has the steps by hand`,
  );
}

/** Those with a directory, and those that are enabled: the disk of the latter may be missing. */
async function findInstances(files: CliFiles): Promise<string[]> {
  const found = new Set<string>();
  for (const [directory, pattern] of [
    ["/var/lib", /^gyre-(\d+)$/],
    ["/var/lib/private", /^gyre-(\d+)$/],
    [`${UNIT_DIRECTORY}/multi-user.target.wants`, /^gyre@(.+)\.service$/],
  ] as const) {
    for (const { name } of await files.list(directory)) {
      const instance = pattern.exec(name)?.[1];
      if (instance !== undefined) found.add(instance);
    }
  }
  if (found.size > 0) return [...found].sort();
  throw refusal(`it has none. If it is unused, delete ${UNIT_DIRECTORY}/gyre@.service`);
}

async function readEnvironment(
  files: CliFiles,
  machine: Machine,
  instance: string,
): Promise<Variables> {
  const dropIns = await readDropIns(files, "gyre", machine.hostName, instance);
  await checkDropIns(files, dropIns);
  const variables = readVariables((await files.readText(OPTIONS_FILE)) ?? "");
  const environment = await environmentOf(files, dropIns, {}, { path: OPTIONS_FILE, variables });
  const data = environment["GYRE_DATA"];
  if (data === stateDirectoryOf(instance)) return environment;
  throw refusal(`gyre@${instance} keeps its data in ${data}, not in ${stateDirectoryOf(instance)}`);
}

/** A limit or a path for one node may be wrong for all together, so the operator decides what the machine gets. */
async function checkDropIns(files: CliFiles, dropIns: readonly Setting[]): Promise<void> {
  for (const { path } of dropIns) {
    const name = /\/gyre@[^/]*\/([^/]+)$/.exec(path)?.[1];
    if (name === undefined || KNOWN_DROP_INS.includes(name)) continue;
    const counterpart = `${UNIT_DIRECTORY}/gyre.service.d/${name}`;
    if ((await files.sizeBytes(counterpart)) !== undefined) continue;
    throw refusal(
      `${path} would no longer apply. Put what the whole machine needs of it into ${counterpart}, which may be empty`,
    );
  }
}

async function checkMovable(files: CliFiles, machine: Machine, instance: string): Promise<void> {
  const source = await dataDirectoryOf(machine, instance);
  if ((await files.sizeBytes(`${source}/identity.json`)) === undefined)
    throw refusal(`${source} has no node's data`);
  const mounts = await readMounts(files);
  const [real, parent] = [
    await resolvePath(machine, source),
    await resolvePath(machine, "/var/lib"),
  ];
  const disk = [...mounts.mounted, ...mounts.expected.keys()].find((point) =>
    [real, stateDirectoryOf(instance), `${parent}/gyre`].some((path) => isWithin(point, path)),
  );
  if (disk !== undefined) throw refusal(`${disk} is a disk of its own`);
  const isSameDevice =
    (await machine.inspect(real))?.device === (await machine.inspect(parent))?.device;
  if (!isSameDevice || mountPointOf(mounts, real) !== mountPointOf(mounts, parent))
    throw refusal(`${source} is on another file system than ${DATA_DIRECTORY}`);
}

function checkAgree(instances: readonly string[], environments: readonly Variables[]): void {
  const [first = {}] = environments;
  for (const [index, other] of environments.entries()) {
    const name = Object.keys({ ...first, ...other }).find(
      (each) => !PER_NODE.has(each) && first[each] !== other[each],
    );
    if (name === undefined) continue;
    // The values may be secret.
    throw refusal(
      `gyre@${instances[0]} and gyre@${instances[index]} differ in ${name}, but members share their options. Make it the same for all`,
    );
  }
}

function machineVariables({ hostName }: Machine, environments: readonly Variables[]): Variables {
  const { GYRE_DATA: _, ...first } = environments[0] ?? {};
  const weights = environments.map((each) => Number(each["GYRE_WEIGHT"] ?? 1));
  return {
    GYRE_MACHINE: hostName.toLowerCase().replace(/\..*/, ""),
    ...first,
    GYRE_CORES: String(environments.length),
    // The template's ports are consecutive, so each node keeps its peer port, and all client ports stay open.
    GYRE_MEMBER_PORT_STEP: "1",
    // The members divide the machine's weight. With the sum, the machine keeps its share of the data.
    GYRE_WEIGHT: String(weights.reduce((sum, weight) => sum + weight, 0)),
  };
}
