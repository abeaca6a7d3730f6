/**
 * Makes the nodes of `gyre@.service` the members of one machine, by renaming their directories.
 *
 * The danger is a node that starts while its directory is elsewhere, because it would start empty. So the template is
 * retired before the first rename, and `gyre.service` is held until after the last change. Which node becomes which
 * member, and with which options, cannot be told from a half-converted machine. It is therefore recorded first, and a
 * run that finds the record does the steps that are still missing.
 */
import { z } from "zod";
import { memberDirectory } from "../config/config-members.ts";
import { counted } from "../core/base/counted.ts";
import { CliError, usageError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { CliFiles } from "../program/platform/platform.ts";
import { type Change, running, step, writingIfChanged } from "./change.ts";
import { ADOPTION_DROP_IN, ADOPTION_FILE, DATA_DIRECTORY, TEMPLATE_UNIT } from "./paths.ts";
import type { SetupFlags } from "./plan.ts";
import {
  dataDirectoryOf,
  findTemplateNodes,
  stateDirectoryOf,
  type TemplateNodes,
} from "./template-nodes.ts";

export interface Adoption extends TemplateNodes {
  /** An earlier run was interrupted. */
  readonly isResumed: boolean;
}

export interface AdoptionChanges {
  /** Before any other change: the template's nodes read the same options file. */
  readonly first: readonly Change[];
  readonly last: readonly Change[];
  /** The nodes' present directories. */
  readonly directories: readonly string[];
}

export const NO_ADOPTION: AdoptionChanges = { first: [], last: [], directories: [] };

const RECORD = z.object({
  instances: z.array(z.string()).min(1),
  variables: z.record(z.string(), z.string()),
});

const HOLD = `# \`gyre setup\` is adopting the nodes of gyre@.service. If it was interrupted, run it again.
[Unit]
Description=Gyre, held until gyre setup is run again
AssertPathExists=!${ADOPTION_FILE}
`;

/** Null if the machine has no such nodes. @throws CliError if it has, and this run cannot adopt them. */
export async function readAdoption(
  files: CliFiles,
  machine: Machine,
  flags: SetupFlags,
): Promise<Adoption | null> {
  const text = await files.readText(ADOPTION_FILE);
  if (text === undefined && (await machine.realPath(TEMPLATE_UNIT)) === undefined) return null;
  if (text === undefined && flags.cores === undefined) {
    throw new CliError(
      "This machine runs several nodes from gyre@.service. To make them the members of one service, " +
        "give their number in --cores (docs/operations/systemd.md)",
    );
  }
  if ((flags.peers ?? flags["join-token"] ?? flags.address) !== undefined) {
    throw usageError(
      "The nodes of gyre@.service keep their cluster and addresses: leave out --peers, --join-token and --address",
    );
  }
  const nodes = text === undefined ? await findTemplateNodes(files, machine) : parseRecord(text);
  return { ...nodes, isResumed: text !== undefined };
}

function parseRecord(text: string): TemplateNodes {
  try {
    return RECORD.parse(JSON.parse(text));
  } catch (cause) {
    throw new CliError(
      `Cannot parse ${ADOPTION_FILE}. Finish by hand (docs/operations/systemd.md), and then delete that file`,
      { cause },
    );
  }
}

/** @throws CliError if the machine would have fewer members than nodes, or a node's directory is missing. */
export async function adoptionChanges(
  files: CliFiles,
  machine: Machine,
  { instances, variables }: Adoption,
  cores: number,
): Promise<AdoptionChanges> {
  if (cores < instances.length) {
    throw usageError(
      `Cannot adopt ${counted(instances.length, "node")} as ${counted(cores, "member")}: give --cores ${instances.length}, and lower it in a second run`,
    );
  }
  const record = { instances, variables: { ...variables, GYRE_CORES: String(cores) } };
  const units = instances.map((instance) => `gyre@${instance}`);
  const retired = `${TEMPLATE_UNIT}.old`;
  const first = [
    ...(await writingIfChanged(machine, ADOPTION_DROP_IN, HOLD)),
    ...(await writingIfChanged(machine, ADOPTION_FILE, `${JSON.stringify(record)}\n`, 0o600)),
  ];
  if ((await machine.realPath(TEMPLATE_UNIT)) !== undefined) {
    first.push(
      running(machine, ["systemctl", "disable", "--now", ...units]),
      step(`rename ${TEMPLATE_UNIT} to ${retired}`, () => machine.rename(TEMPLATE_UNIT, retired)),
    );
  }
  first.push(running(machine, ["systemctl", "daemon-reload"]));
  const directories: string[] = [];
  for (const [index, instance] of instances.entries()) {
    const source = await dataDirectoryOf(machine, instance);
    first.push(...(await moveChanges(files, machine, instance, source, index)));
    directories.push(source, memberDirectory(DATA_DIRECTORY, index));
  }
  // systemd gives the whole tree to the unit's user if its top has another owner.
  first.push(running(machine, ["chown", "0:0", DATA_DIRECTORY]));
  const last = [ADOPTION_DROP_IN, ADOPTION_FILE].map((path) =>
    step(`remove ${path}`, () => files.remove(path)),
  );
  return { first, last, directories };
}

async function moveChanges(
  files: CliFiles,
  machine: Machine,
  instance: string,
  source: string,
  index: number,
): Promise<Change[]> {
  const target = memberDirectory(DATA_DIRECTORY, index);
  const hasNode = async (path: string) =>
    (await files.sizeBytes(`${path}/identity.json`)) !== undefined;
  const isMoved = await hasNode(target);
  if (isMoved === (await hasNode(source))) {
    throw new CliError(
      `Cannot adopt gyre@${instance}: want its data in either ${source} or ${target}, and ${isMoved ? "both have" : "neither has"} a node's data`,
    );
  }
  const move = step(`rename ${source} to ${target}`, async () => {
    if (index > 0) await machine.installDirectory(`${DATA_DIRECTORY}/members`, { mode: 0o700 });
    await machine.rename(source, target);
  });
  const link = stateDirectoryOf(instance);
  const hasLink = (await machine.inspect(link))?.link !== undefined;
  return [
    ...(isMoved ? [] : [move]),
    ...(hasLink ? [step(`remove the link ${link}`, () => files.remove(link))] : []),
  ];
}
