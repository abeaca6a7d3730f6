/** `gyre namespace list | show | create | set | delete`, on top of `/v1/namespaces`. */

import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import { pagesOf } from "../../client/operations/pages.ts";
import {
  EVERYTHING,
  hasRight,
  mayReadUsage,
  type Permit,
  permitOf,
} from "../../core/access/permit.ts";
import { counted } from "../../core/base/counted.ts";
import { parseNamespaceName } from "../../core/base/key-rules.ts";
import type { PartitionKeyRule } from "../../core/base/partition-key.ts";
import { isSameRule, ruleText } from "../../core/layout/namespace-partition-key.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import { findTarget } from "../../program/remote/bulk-target.ts";
import { commandLineFor } from "../../program/remote/command-line.ts";
import { getJson, putJson } from "../../program/remote/connection.ts";
import { connectChecked } from "../../program/remote/node-version.ts";
import { guardTarget } from "../../program/remote/target-guard.ts";
import type { ClusterUsageView, NamespaceView } from "../../program/remote/views.ts";
import { printJson, WIDTH_MAX } from "../../program/text/output.ts";
import { booleanFlag, operand } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { JSON_ARG, SERVER_ARGS } from "../kit/flags.ts";
import { deleteAndReport } from "./namespace-deletion.ts";
import { bodyOf, FIXED_ARGS, kindColumn, parseRule, SETTING_ARGS } from "./namespace-settings.ts";
import { namespaceFacts, namespaceTable } from "./namespace-table.ts";
import { missingNote, readUsage } from "./usage.ts";

const NAME_ARG = {
  name: operand("the namespace"),
} as const;
/** Like `--transactions`, scripts may pass it, but nobody needs to. */
const YES_ARG = { yes: booleanFlag("Has no effect") } as const;
const UNNEEDED_FLAGS = ["transactions", "yes"];
const COUNTED_KEYS_MAX = 1000;
/** Millions of dead keys would delay the question for minutes. After this many pages it names no number. */
const COUNTED_PAGES_MAX = 100;

interface Listing extends Omit<Api<"Namespaces">, "namespaces"> {
  readonly namespaces: readonly NamespaceView[];
}

export const namespaceListCommand = makeCommand({
  name: "namespace list",
  description: "Show all namespaces with their usage, quotas and settings",
  details:
    "Usage needs a token with the right metrics. SIZE is one copy of the live keys and values, and EXPIRED what expired ones still take. QUOTA says NEAR from 80%, and ABOVE while writes are refused.",
  args: {
    wide: booleanFlag(`Show all columns, not only those that fit ${WIDTH_MAX} characters`),
    ...SERVER_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre namespace list"],
  run: async (args, platform) => {
    const client = await connectChecked(platform, args);
    const view = await getJson<Listing>(client, "/v1/namespaces");
    const usage = hasRight(permitIn(view), "metrics") ? await readUsage(client) : null;
    const namespaces = withUsage(view.namespaces, usage);
    if (args.json === true)
      await printJson(platform, { ...view, namespaces, missing: usage?.missing });
    else {
      const { text, isCut } = namespaceTable(namespaces, args.wide === true);
      await platform.stdout.write(text);
      if (isCut) await platform.stderr.write("--wide shows the other settings\n");
    }
    await platform.stderr.write(missingNote(usage?.missing ?? []));
    return EXIT.done;
  },
});

/** Asking for usage in vain would put a refusal in the audit log. */
function permitIn({ grants }: Listing): Permit {
  const complete = grants?.map((grant) => ({ namespace: null, prefix: "", ...grant }));
  return complete === undefined ? EVERYTHING : permitOf("", complete);
}

export const namespaceShowCommand = makeCommand({
  name: "namespace show",
  description: "Show the usage, quota and settings of one namespace",
  details:
    "Usage needs a token with the right metrics, or with read and list for the whole namespace.",
  args: { ...NAME_ARG, ...SERVER_ARGS, ...JSON_ARG },
  examples: ["gyre namespace show default"],
  run: async (args, platform) => {
    const name = checkedName(args.name);
    const client = await connectChecked(platform, args);
    const view = await find(client, name);
    if (view === undefined) throw missing(name);
    const mayAsk = mayReadUsage(permitIn(await getJson(client, "/v1/namespaces")), name);
    const usage = mayAsk ? await readUsage(client, name) : null;
    const [shown] = withUsage([view], usage);
    if (args.json === true) await printJson(platform, { ...shown, missing: usage?.missing });
    else await platform.stdout.write(namespaceFacts(shown ?? view));
    await platform.stderr.write(missingNote(usage?.missing ?? []));
    return EXIT.done;
  },
});

export const namespaceCreateCommand = makeCommand({
  name: "namespace create",
  description: "Create a namespace",
  args: {
    ...NAME_ARG,
    ...FIXED_ARGS,
    ...SETTING_ARGS,
    "if-missing": booleanFlag(
      "Succeed without changes if the namespace exists with these settings; its limits may differ",
    ),
    ...YES_ARG,
    ...SERVER_ARGS,
    ...JSON_ARG,
  },
  hiddenFlags: UNNEEDED_FLAGS,
  examples: [
    "gyre namespace create shop --conflict siblings",
    "gyre namespace create sessions --policy n=2 --default-ttl-seconds 86400",
    "gyre namespace create locks --kind atomic",
    "gyre namespace create hits --kind counters --window-seconds 60",
    "gyre namespace create users --partition-key-delimiter : --partition-key-depth 2",
  ],
  run: async (args, platform) => {
    const name = checkedName(args.name);
    const body = bodyOf(args);
    const client = await connectChecked(platform, args);
    const present = await find(client, name);
    if (present !== undefined && args["if-missing"] !== true) {
      throw new CliError(
        `The namespace ${name} already exists. To change its settings: ${commandLineFor(platform, args)(`namespace set ${name}`)}`,
      );
    }
    if (present !== undefined) {
      refuseOtherKind(present, body);
      refuseOtherRule(present, parseRule(args));
      // Refuses another placement, and other settings.
      await client.ensureNamespace(name, { ...body, kind: present.kind });
    }
    const view = present ?? (await put(client, name, body));
    if (args.json === true) await printJson(platform, view);
    else
      await platform.stderr.write(
        present === undefined ? `created the namespace ${name}\n` : `${name} already exists\n`,
      );
    return EXIT.done;
  },
});

export const namespaceSetCommand = makeCommand({
  name: "namespace set",
  description: "Change the given settings of a namespace",
  args: { ...NAME_ARG, ...FIXED_ARGS, ...SETTING_ARGS, ...YES_ARG, ...SERVER_ARGS, ...JSON_ARG },
  // Some are fixed at creation. Accepting their flags gets the user the server's reason, not "unknown flag".
  hiddenFlags: [...Object.keys(FIXED_ARGS), ...UNNEEDED_FLAGS],
  examples: [
    "gyre namespace set shop --consistency local-quorum --strict true",
    "gyre namespace set shop --bytes-max 10GiB --requests-per-second-per-node 500",
  ],
  run: async (args, platform) => {
    const name = checkedName(args.name);
    const body = bodyOf(args);
    if (Object.keys(body).length === 0) {
      const flags = Object.keys(SETTING_ARGS)
        .filter((flag) => !UNNEEDED_FLAGS.includes(flag))
        .map((flag) => `--${flag}`);
      throw usageError(`Nothing to change: give one of ${flags.join(", ")}`);
    }
    const client = await connectChecked(platform, args);
    // A PUT would create a namespace from a mistyped name.
    const present = await find(client, name);
    if (present === undefined) throw missing(name);
    const view = await put(client, name, body);
    if (args.json === true) await printJson(platform, view);
    else await platform.stdout.write(namespaceFacts(view));
    return EXIT.done;
  },
});

export const namespaceDeleteCommand = makeCommand({
  name: "namespace delete",
  description: "Delete a namespace with all its keys, and end the grants that name it",
  args: {
    ...NAME_ARG,
    yes: booleanFlag("Do not ask for confirmation"),
    ...SERVER_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre namespace delete shop --yes"],
  run: async (args, platform) => {
    const name = checkedName(args.name);
    const client = await connectChecked(platform, args);
    if (args.yes !== true) {
      const view = await find(client, name);
      if (view === undefined) throw missing(name);
      if (view.protected === true)
        throw new CliError(
          `The namespace ${name} is protected. To allow deleting it: ${commandLineFor(platform, args)(`namespace set ${name} --protected false`)}`,
        );
      const guard = guardTarget(client, await findTarget(client, name), "Nothing was deleted");
      const keys = view.restoring
        ? "the keys of its unfinished restore"
        : await keysOf(client, name);
      const what = `the namespace ${name} with ${keys}`;
      if (!platform.stdin.isTerminal) throw usageError(`Would delete ${what}: confirm with --yes`);
      if (!(await platform.confirm(`Delete ${what}?`))) throw new CliError("Nothing was deleted");
      await guard.confirm();
    }
    await deleteAndReport(platform, client, name, args.json === true ? { deleted: name } : null);
    return EXIT.done;
  },
});

/** With --if-missing, a script must not go on to take locks in a plain namespace of that name. */
function refuseOtherKind(present: NamespaceView, asked: Readonly<Record<string, unknown>>): void {
  const { kind = "plain", windowSeconds } = present;
  const isSame =
    (asked["kind"] ?? kind) === kind && (asked["windowSeconds"] ?? windowSeconds) === windowSeconds;
  if (isSame) return;
  throw new CliError(
    `The namespace ${present.name} already exists, and its kind is fixed: ${kindColumn(present)}`,
  );
}

function refuseOtherRule(present: NamespaceView, asked: PartitionKeyRule | undefined): void {
  const rule = present.partitionKey ?? null;
  if (asked === undefined || isSameRule(asked, rule)) return;
  throw new CliError(
    `The namespace ${present.name} already exists, and its partition key is fixed: ${ruleText(rule)}`,
  );
}

function withUsage(views: readonly NamespaceView[], usage: ClusterUsageView | null) {
  const byName = new Map(usage?.namespaces.map((each) => [each.name, each]));
  return views.map((view) => {
    const found = byName.get(view.name);
    return found === undefined ? view : { ...view, usage: found };
  });
}

function checkedName(name: string): string {
  const parsed = parseNamespaceName(name);
  if (parsed.ok) return name;
  throw usageError(`Cannot use the name ${JSON.stringify(name)}. ${parsed.reason}`);
}

function missing(name: string): CliError {
  return new CliError(`There is no namespace "${name}": see \`gyre namespace list\``);
}

async function find(client: GyreClient, name: string): Promise<NamespaceView | undefined> {
  try {
    return await getJson(client, targetOf(name));
  } catch (error) {
    if (error instanceof GyreError && error.code === "namespace_not_found") return undefined;
    throw error;
  }
}

function put(client: GyreClient, name: string, body: object): Promise<NamespaceView> {
  return putJson(client, targetOf(name), body);
}

/** Describes how many keys would be lost. */
async function keysOf(client: GyreClient, namespace: string): Promise<string> {
  let count = 0;
  let pages = 0;
  for await (const { keys } of pagesOf({ namespace }, (next) => client.listPage(next))) {
    count += keys.length;
    if (count > COUNTED_KEYS_MAX) return `more than ${COUNTED_KEYS_MAX} keys`;
    if (++pages > COUNTED_PAGES_MAX) return "all its keys";
  }
  return count === 0 ? "no keys" : `its ${counted(count, "key")}`;
}

function targetOf(name: string): string {
  return `/v1/namespaces/${encodeURIComponent(name)}`;
}
