/** Turns the arguments that the quarantine's commands share into the members to ask and the rows to act on. */

import type { GyreClient } from "../../client/client.ts";
import { counted } from "../../core/base/counted.ts";
import { checkKeyText } from "../../core/base/key-rules.ts";
import { CliError, EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { explainClientError } from "../../program/remote/client-errors.ts";
import { connect, getJson, givenNamespace, namespaceOf } from "../../program/remote/connection.ts";
import { readCluster } from "../../program/remote/node-version.ts";
import type { ClusterView, NamespaceView, NodeView } from "../../program/remote/views.ts";
import { booleanFlag, optionalOperand, type ParsedArgs, valueFlag } from "../kit/arguments.ts";
import { SERVER_ARGS } from "../kit/flags.ts";
import { PARTIAL_PREFIX_ARG, refusePartialPrefix } from "../kit/partial-prefix.ts";
import { reachMembers } from "../kit/reach-members.ts";
import { type Filter, MemberQuarantine, type Row } from "./member-quarantine.ts";

/** A page may hold many megabytes of values. */
const PAGE_TIMEOUT_MS = 60_000;

export const SELECTION_ARGS = {
  key: optionalOperand("only this key"),
  prefix: valueFlag("TEXT", "Only keys with this prefix"),
  namespace: {
    ...valueFlag(
      "NAME",
      "Only this namespace (default: all, but GYRE_NAMESPACE or default with a key or --prefix)",
    ),
    alias: "n",
  },
  node: valueFlag("ID", "Only the rows of this node, by the beginning of its id"),
  ...SERVER_ARGS,
  "timeout-ms": valueFlag(
    "MS",
    `Timeout per request (default: 10000, ${PAGE_TIMEOUT_MS} for a page of rows)`,
  ),
} as const;

/** For the commands that change rows. */
export const CHOICE_ARGS = {
  ...SELECTION_ARGS,
  ...PARTIAL_PREFIX_ARG,
  all: booleanFlag("All rows, or all of --namespace and --node"),
} as const;

export type SelectionArgs = ParsedArgs<typeof SELECTION_ARGS>;

export interface Selection {
  /** For the address that the user gave. */
  readonly client: GyreClient;
  readonly filter: Filter;
  /** By id. A deleted namespace is missing. */
  readonly namespaces: ReadonlyMap<number, NamespaceView>;
  /** Runs `act` for one member after another, and goes on if a member stops responding or is unavailable. */
  forEachMember(act: (member: MemberQuarantine) => Promise<void>): Promise<void>;
  /** Names the members that could not be asked. Returns `otherwise` if there are none. */
  finish(otherwise: ExitCode): Promise<ExitCode>;
}

/** @throws CliError */
export async function select(platform: Platform, args: SelectionArgs): Promise<Selection> {
  checkKeys(args);
  // A deleted namespace has no valid name, and every request names its own.
  const flags = { ...args, namespace: "default" };
  const client = await connect(platform, flags);
  const cluster = await readCluster(client);
  const listed = await getJson<{ namespaces: NamespaceView[] }>(client, "/v1/namespaces");
  const namespaceId = namespaceIdOf(platform, args, listed.namespaces);
  const nodes = nodesOf(cluster, args.node);
  const others = new Set(cluster.nodes.filter((node) => !nodes.includes(node)).map(({ id }) => id));
  const { reached, silent } = await reachMembers(platform, flags, cluster, others);
  const members = new Set<MemberQuarantine>();
  const missed = new Map<string, string>();
  const patient = { ...flags, "timeout-ms": args["timeout-ms"] ?? String(PAGE_TIMEOUT_MS) };
  for (const { id } of nodes) {
    const url = reached.get(id)?.url;
    if (url === undefined) missed.set(id, silent.get(id) ?? "it is down");
    else members.add(new MemberQuarantine(id, await connect(platform, { ...patient, url })));
  }
  return {
    client,
    filter: { namespaceId, prefix: args.prefix, key: args.key },
    namespaces: new Map(listed.namespaces.map((namespace) => [namespace.id, namespace])),
    forEachMember: async (act) => {
      for (const member of members) {
        await act(member).catch((error: unknown) => {
          if (explainClientError(error)?.exitCode !== EXIT.notReached) throw error;
          missed.set(member.id, (error as Error).message);
          members.delete(member);
        });
      }
    },
    finish: async (otherwise) => {
      for (const [id, reason] of missed) {
        const node = id.slice(0, 8);
        await platform.stderr.write(
          `Node ${node} may have more quarantined rows, but cannot be asked: ${reason}. Repeat the command with --node ${node}, and --url with its address\n`,
        );
      }
      return missed.size > 0 ? EXIT.notReached : otherwise;
    },
  };
}

/** A command that changes rows must not take more of them than was meant. @throws CliError (usage) */
export function demandChoice(platform: Platform, args: ParsedArgs<typeof CHOICE_ARGS>): void {
  const { key, prefix, all } = args;
  const choices = [key, prefix, all || undefined].filter((choice) => choice !== undefined);
  if (choices.length !== 1) throw usageError("Give exactly one of a key, --prefix and --all");
  refusePartialPrefix(args);
  if (
    all === true &&
    args.namespace === undefined &&
    givenNamespace(platform, args) !== undefined
  ) {
    throw usageError(
      "--all takes the rows of every namespace, although GYRE_NAMESPACE names one. Give --namespace, or unset the variable",
    );
  }
}

/** A deleted namespace is `#` and its id, which `--namespace` accepts too. */
export function namespaceName({ namespaces }: Selection, { namespaceId }: Row): string {
  return namespaces.get(namespaceId)?.name ?? `#${namespaceId}`;
}

function checkKeys({ key, prefix }: SelectionArgs): void {
  if (key !== undefined && prefix !== undefined)
    throw usageError("Give a key or --prefix, not both");
  const text = key ?? prefix;
  const fault = text === undefined ? null : checkKeyText(text);
  if (fault !== null) throw usageError(fault);
}

function namespaceIdOf(
  platform: Platform,
  args: SelectionArgs,
  namespaces: readonly NamespaceView[],
): number | undefined {
  if ((args.namespace ?? args.key ?? args.prefix) === undefined) return undefined;
  const name = namespaceOf(platform, args);
  if (/^#[1-9]\d{0,9}$/.test(name)) return Number(name.slice(1));
  const found = namespaces.find((namespace) => namespace.name === name);
  if (found !== undefined) return found.id;
  throw new CliError(
    `There is no namespace ${JSON.stringify(name)}. \`gyre quarantine list\` shows a deleted one as # and a number: give that instead`,
  );
}

function nodesOf({ nodes }: ClusterView, wanted: string | undefined): NodeView[] {
  const storing = nodes.filter(({ role, inLayout }) => role === "storage" && inLayout !== false);
  if (wanted === undefined) return storing;
  const found = nodes.filter(({ id }) => id.startsWith(wanted));
  if (found.length === 1) return found;
  throw usageError(
    `Cannot use --node ${JSON.stringify(wanted)}: it matches ${counted(found.length, "node")}, want the id of one, as \`gyre status\` shows it`,
  );
}
