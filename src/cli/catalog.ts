/** All commands by name. Each is loaded on demand, so that `get` does not wait for the code of `serve`. */

import { usageError } from "../program/platform/errors.ts";
import type { Platform } from "../program/platform/platform.ts";
import type { Command, Group } from "./kit/command.ts";
import { didYouMean } from "./kit/suggest.ts";

/**
 * Keys are `name|alias|alias`, in the order of the help. Aliases are names familiar from other stores: they work, but
 * the help does not list them.
 */
type Table<Entry> = Readonly<Record<string, Entry>>;

/** The import path must be a literal, so that bundlers find it. */
type CommandEntry = (platform: Platform) => Promise<Command>;

interface GroupEntry {
  readonly description: string;
  readonly commands: Table<CommandEntry>;
}

const CLUSTER: Table<CommandEntry> = {
  "ring|status": async () => (await import("./rebalance/cluster.ts")).clusterRingCommand,
  plan: async () => (await import("./rebalance/cluster.ts")).clusterPlanCommand,
  apply: async () => (await import("./rebalance/cluster.ts")).clusterApplyCommand,
  abort: async () => (await import("./rebalance/cluster.ts")).clusterAbortCommand,
  "leave|decommission": async () => (await import("./rebalance/cluster.ts")).clusterLeaveCommand,
  "remove|rm": async () => (await import("./rebalance/cluster.ts")).clusterRemoveCommand,
  replace: async () => (await import("./rebalance/cluster.ts")).clusterReplaceCommand,
  copies: async () => (await import("./rebalance/copies.ts")).clusterCopiesCommand,
  rate: async () => (await import("./rebalance/cluster.ts")).clusterRateCommand,
  "can-stop": async () => (await import("./doctor/can-stop.ts")).canStopCommand,
  force: async () => (await import("./rebalance/cluster.ts")).clusterForceCommand,
  "accept-gaps": async () => (await import("./rebalance/accept-gaps.ts")).acceptGapsCommand,
};

const NAMESPACE: Table<CommandEntry> = {
  "list|ls": async () => (await import("./operate/namespace.ts")).namespaceListCommand,
  show: async () => (await import("./operate/namespace.ts")).namespaceShowCommand,
  create: async () => (await import("./operate/namespace.ts")).namespaceCreateCommand,
  set: async () => (await import("./operate/namespace.ts")).namespaceSetCommand,
  "delete|del|rm": async () => (await import("./operate/namespace.ts")).namespaceDeleteCommand,
  "abandon-restore": async () =>
    (await import("./operate/abandon-restore.ts")).abandonRestoreCommand,
};

const TOKEN: Table<CommandEntry> = {
  create: async () => (await import("./operate/token.ts")).tokenCreateCommand,
  "list|ls": async () => (await import("./operate/token.ts")).tokenListCommand,
  "revoke|delete|del|rm": async () => (await import("./operate/token.ts")).tokenRevokeCommand,
  reinstate: async () => (await import("./operate/token.ts")).tokenReinstateCommand,
};

const QUARANTINE: Table<CommandEntry> = {
  "list|ls": async () => (await import("./quarantine/list.ts")).quarantineListCommand,
  restore: async () => (await import("./quarantine/restore.ts")).quarantineRestoreCommand,
  "drop|delete|del|rm": async () => (await import("./quarantine/drop.ts")).quarantineDropCommand,
};

const CATALOG: Table<CommandEntry | GroupEntry> = {
  serve: async () => (await import("./nodes/serve.ts")).serveCommand,
  setup: async () => (await import("./nodes/setup.ts")).setupCommand,
  dev: async () => (await import("./nodes/dev.ts")).devCommand,
  get: async () => (await import("./keys/get.ts")).getCommand,
  "put|set": async () => (await import("./keys/put.ts")).putCommand,
  "delete|del|rm": async () => (await import("./keys/delete.ts")).deleteCommand,
  add: async () => (await import("./keys/change.ts")).addCommand,
  touch: async () => (await import("./keys/change.ts")).touchCommand,
  take: async () => (await import("./keys/change.ts")).takeCommand,
  transaction: async () => (await import("./keys/transaction.ts")).transactionCommand,
  "list|ls|keys": async () => (await import("./keys/list.ts")).listCommand,
  watch: async () => (await import("./keys/watch.ts")).watchCommand,
  status: async () => (await import("./operate/status.ts")).statusCommand,
  doctor: async () => (await import("./doctor/doctor.ts")).doctorCommand,
  top: async () => (await import("./operate/top.ts")).topCommand,
  explain: async () => (await import("./keys/explain.ts")).explainCommand,
  cluster: { description: "Grow, shrink and rebalance a running cluster", commands: CLUSTER },
  "namespace|ns": {
    description: "Create, change and delete namespaces; show their usage and set quotas",
    commands: NAMESPACE,
  },
  "token|tokens": { description: "Create, list and revoke access tokens", commands: TOKEN },
  import: async () => (await import("./import/import.ts")).importCommand,
  export: async () => (await import("./import/export.ts")).exportCommand,
  bench: async () => (await import("./bench/bench.ts")).benchCommand,
  verify: async (platform) => (await import("./backup/verify.ts")).verifyCommand(platform),
  backup: async (platform) => (await import("./backup/backup.ts")).backupCommand(platform),
  restore: async (platform) => (await import("./backup/restore.ts")).restoreCommand(platform),
  prune: async (platform) => (await import("./backup/prune.ts")).pruneCommand(platform),
  quarantine: {
    description: "List, restore and drop the rows that a restored node has held back",
    commands: QUARANTINE,
  },
  completions: async (platform) => {
    const { completionsCommand } = await import("./help/completions.ts");
    return completionsCommand(() => loadAll(platform));
  },
};

/** Words that are suggested as a command, but do not run it. */
const OTHER_WORDS: Readonly<Record<string, string>> = {
  start: "serve",
  server: "serve",
  install: "setup",
  init: "setup",
  info: "status",
  nodes: "status",
  ring: "cluster ring",
  leave: "cluster leave",
  decommission: "cluster leave",
  replace: "cluster replace",
  ping: "status",
  health: "doctor",
  diagnose: "doctor",
  hotkeys: "top",
  usage: "namespace list",
  quota: "namespace list",
  benchmark: "bench",
  cat: "get",
  read: "get",
  write: "put",
  store: "put",
  remove: "delete",
  scan: "list",
  incr: "add",
  decr: "add",
  expire: "touch",
  getdel: "take",
  txn: "transaction",
  multi: "transaction",
};

const HELP_FLAGS: ReadonlySet<string> = new Set(["--help", "-h"]);

export interface Call {
  /** The command's name with aliases resolved, such as `["namespace", "list"]`. */
  readonly path: readonly string[];
  readonly rest: readonly string[];
  load(platform: Platform): Promise<Command | Group>;
}

/** Finds a group only if none of its commands is named. @throws CliError (usage) for an unknown command. */
export function findCall(words: readonly string[]): Call {
  const [first = "", second] = words;
  const [name, entry] = findEntry(CATALOG, [], first);
  if (!("commands" in entry) || second === undefined || HELP_FLAGS.has(second))
    return { path: [name], rest: words.slice(1), load: (to) => load(to, name, entry) };
  const [inner, command] = findEntry(entry.commands, [name], second);
  return { path: [name, inner], rest: words.slice(2), load: (to) => load(to, inner, command) };
}

const nameOf = (key: string): string => key.split("|", 1)[0] ?? key;

function findEntry<Entry>(
  table: Table<Entry>,
  path: readonly string[],
  word: string,
): readonly [name: string, Entry] {
  for (const [key, entry] of Object.entries(table)) {
    if (key.split("|").includes(word)) return [nameOf(key), entry];
  }
  if (word.startsWith("-"))
    throw usageError(`Unknown flag ${word}: the command comes first, as in gyre get KEY --json`);
  const meant = Object.hasOwn(OTHER_WORDS, word) ? OTHER_WORDS[word] : undefined;
  const typed = (name: string): string => `\`${["gyre", ...path, name].join(" ")}\``;
  const names = Object.keys(table).flatMap((key) => key.split("|"));
  const hint =
    path.length === 0 && meant !== undefined
      ? `. Did you mean ${typed(meant)}?`
      : didYouMean(word, names, typed);
  const choices = `, want ${Object.keys(table).map(nameOf).join(", ")}`;
  throw usageError(
    `Unknown command ${JSON.stringify([...path, word].join(" "))}${hint || (path.length === 0 ? "" : choices)}`,
  );
}

/** For help and completions. */
export async function loadAll(platform: Platform): Promise<readonly (Command | Group)[]> {
  const entries = Object.entries(CATALOG);
  return await Promise.all(entries.map(([key, entry]) => load(platform, nameOf(key), entry)));
}

async function load(
  platform: Platform,
  name: string,
  entry: CommandEntry | GroupEntry,
): Promise<Command | Group> {
  if (!("commands" in entry)) return await entry(platform);
  const commands = await Promise.all(Object.values(entry.commands).map((each) => each(platform)));
  return { name, description: entry.description, commands };
}
