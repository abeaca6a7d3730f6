/** All commands by name. Each is loaded on demand, so that `get` does not wait for the code of `serve`. */
import type { Command, Group } from "./kit/command.ts";
import { usageError } from "./kit/errors.ts";
import type { Platform } from "./kit/platform.ts";
import { didYouMean } from "./kit/suggest.ts";

interface Named {
  readonly name: string;
  /** Names familiar from other stores. They work, but the help does not list them. */
  readonly aliases?: readonly string[];
}

interface CommandEntry extends Named {
  load(platform: Platform): Promise<Command>;
}

interface GroupEntry extends Named {
  readonly description: string;
  readonly commands: readonly CommandEntry[];
}

const CATALOG: readonly (CommandEntry | GroupEntry)[] = [
  { name: "serve", load: async (to) => (await import("./nodes/serve.ts")).serveCommand(to) },
  { name: "dev", load: async (to) => (await import("./nodes/dev.ts")).devCommand(to) },
  { name: "get", load: async (to) => (await import("./keys/get.ts")).getCommand(to) },
  {
    name: "put",
    aliases: ["set"],
    load: async (to) => (await import("./keys/put.ts")).putCommand(to),
  },
  {
    name: "delete",
    aliases: ["del", "rm"],
    load: async (to) => (await import("./keys/delete.ts")).deleteCommand(to),
  },
  { name: "add", load: async (to) => (await import("./keys/change.ts")).addCommand(to) },
  { name: "touch", load: async (to) => (await import("./keys/change.ts")).touchCommand(to) },
  { name: "take", load: async (to) => (await import("./keys/change.ts")).takeCommand(to) },
  {
    name: "list",
    aliases: ["ls", "keys"],
    load: async (to) => (await import("./keys/list.ts")).listCommand(to),
  },
  { name: "watch", load: async (to) => (await import("./keys/watch.ts")).watchCommand(to) },
  { name: "status", load: async (to) => (await import("./operate/status.ts")).statusCommand(to) },
  { name: "explain", load: async (to) => (await import("./keys/explain.ts")).explainCommand(to) },
  {
    name: "cluster",
    description: "Grow, shrink and rebalance a running cluster",
    commands: [
      {
        name: "ring",
        aliases: ["status"],
        load: async (to) => (await import("./rebalance/cluster.ts")).clusterRingCommand(to),
      },
      {
        name: "plan",
        load: async (to) => (await import("./rebalance/cluster.ts")).clusterPlanCommand(to),
      },
      {
        name: "apply",
        load: async (to) => (await import("./rebalance/cluster.ts")).clusterApplyCommand(to),
      },
      {
        name: "abort",
        load: async (to) => (await import("./rebalance/cluster.ts")).clusterAbortCommand(to),
      },
      {
        name: "leave",
        aliases: ["decommission"],
        load: async (to) => (await import("./rebalance/cluster.ts")).clusterLeaveCommand(to),
      },
      {
        name: "remove",
        aliases: ["rm"],
        load: async (to) => (await import("./rebalance/cluster.ts")).clusterRemoveCommand(to),
      },
      {
        name: "replace",
        load: async (to) => (await import("./rebalance/cluster.ts")).clusterReplaceCommand(to),
      },
      {
        name: "copies",
        load: async (to) => (await import("./rebalance/copies.ts")).clusterCopiesCommand(to),
      },
      {
        name: "rate",
        load: async (to) => (await import("./rebalance/cluster.ts")).clusterRateCommand(to),
      },
      {
        name: "force",
        load: async (to) => (await import("./rebalance/cluster.ts")).clusterForceCommand(to),
      },
      {
        name: "accept-gaps",
        load: async (to) => (await import("./rebalance/accept-gaps.ts")).acceptGapsCommand(to),
      },
    ],
  },
  {
    name: "namespace",
    aliases: ["ns"],
    description: "List, create, change and delete namespaces",
    commands: [
      {
        name: "list",
        aliases: ["ls"],
        load: async (to) => (await import("./operate/namespace.ts")).namespaceListCommand(to),
      },
      {
        name: "create",
        load: async (to) => (await import("./operate/namespace.ts")).namespaceCreateCommand(to),
      },
      {
        name: "set",
        load: async (to) => (await import("./operate/namespace.ts")).namespaceSetCommand(to),
      },
      {
        name: "delete",
        aliases: ["del", "rm"],
        load: async (to) => (await import("./operate/namespace.ts")).namespaceDeleteCommand(to),
      },
    ],
  },
  {
    name: "token",
    aliases: ["tokens"],
    description: "Create, list and revoke access tokens",
    commands: [
      {
        name: "create",
        load: async (to) => (await import("./operate/token.ts")).tokenCreateCommand(to),
      },
      {
        name: "list",
        aliases: ["ls"],
        load: async (to) => (await import("./operate/token.ts")).tokenListCommand(to),
      },
      {
        name: "revoke",
        aliases: ["delete", "del", "rm"],
        load: async (to) => (await import("./operate/token.ts")).tokenRevokeCommand(to),
      },
    ],
  },
  { name: "import", load: async (to) => (await import("./import/import.ts")).importCommand(to) },
  { name: "export", load: async (to) => (await import("./bulk/export.ts")).exportCommand(to) },
  { name: "bench", load: async (to) => (await import("./bench/bench.ts")).benchCommand(to) },
  { name: "verify", load: async (to) => (await import("./backup/verify.ts")).verifyCommand(to) },
  { name: "backup", load: async (to) => (await import("./backup/backup.ts")).backupCommand(to) },
  {
    name: "restore",
    load: async (to) => (await import("./backup/restore.ts")).restoreCommand(to),
  },
  {
    name: "completions",
    load: async (to) =>
      (await import("./help/completions.ts")).completionsCommand(to, () => loadAll(to)),
  },
];

/** Words that are suggested as a command, but do not run it. */
const OTHER_WORDS: Readonly<Record<string, string>> = {
  start: "serve",
  server: "serve",
  info: "status",
  nodes: "status",
  ring: "cluster ring",
  leave: "cluster leave",
  decommission: "cluster leave",
  replace: "cluster replace",
  ping: "status",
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
};

const HELP_FLAGS: ReadonlySet<string> = new Set(["--help", "-h"]);

export interface Call {
  readonly entry: CommandEntry | GroupEntry;
  /** The command's name with aliases resolved, such as `["namespace", "list"]`. */
  readonly path: readonly string[];
  readonly rest: readonly string[];
}

/** Returns a group only if none of its commands is named. @throws CliError (usage) for an unknown command. */
export function findCall(words: readonly string[]): Call {
  const [first = "", second] = words;
  const entry = findEntry(CATALOG, [], first);
  if (!("commands" in entry) || second === undefined || HELP_FLAGS.has(second))
    return { entry, path: [entry.name], rest: words.slice(1) };
  const command = findEntry(entry.commands, [entry.name], second);
  return { entry: command, path: [entry.name, command.name], rest: words.slice(2) };
}

function findEntry<Entry extends Named>(
  entries: readonly Entry[],
  path: readonly string[],
  word: string,
): Entry {
  const entry = entries.find(({ name, aliases }) => name === word || aliases?.includes(word));
  if (entry !== undefined) return entry;
  if (word.startsWith("-"))
    throw usageError(`Unknown flag ${word}: the command comes first, as in gyre get KEY --json`);
  const meant = Object.hasOwn(OTHER_WORDS, word) ? OTHER_WORDS[word] : undefined;
  const typed = (name: string): string => `\`${["gyre", ...path, name].join(" ")}\``;
  const names = entries.flatMap(({ name, aliases = [] }) => [name, ...aliases]);
  const hint =
    path.length === 0 && meant !== undefined
      ? `. Did you mean ${typed(meant)}?`
      : didYouMean(word, names, typed);
  const choices = `, want ${entries.map(({ name }) => name).join(", ")}`;
  throw usageError(
    `Unknown command ${JSON.stringify([...path, word].join(" "))}${hint || (path.length === 0 ? "" : choices)}`,
  );
}

/** For help and completions. */
export async function loadAll(platform: Platform): Promise<readonly (Command | Group)[]> {
  return await Promise.all(
    CATALOG.map((entry) =>
      "commands" in entry ? loadGroup(entry, platform) : entry.load(platform),
    ),
  );
}

export async function loadGroup(entry: GroupEntry, platform: Platform): Promise<Group> {
  const { name, description } = entry;
  const commands = await Promise.all(entry.commands.map((each) => each.load(platform)));
  return { name, description, commands };
}
