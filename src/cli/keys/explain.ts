import { keyTarget } from "../../client/contract/wire.ts";
import { TERM_STEPS } from "../../core/atomic/columns.ts";
import { counted } from "../../core/base/counted.ts";
import { ruleText } from "../../core/layout/namespace-partition-key.ts";
import type { Api } from "../../http/openapi/api.ts";
import { EXIT } from "../../program/platform/errors.ts";
import { getJson, namespaceOf } from "../../program/remote/connection.ts";
import { connectChecked } from "../../program/remote/node-version.ts";
import { humanBytes, isoTime, printJson, table, terminalName } from "../../program/text/output.ts";
import { operand } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONNECTION_ARGS, JSON_ARG } from "../kit/flags.ts";

type ExplainView = Api<"Explanation">;
type OwnerView = ExplainView["owners"][number];
type SiblingView = NonNullable<OwnerView["siblings"]>[number];

export const explainCommand = makeCommand({
  name: "explain",
  description: "Show where a key lives and what each of its replicas holds",
  args: {
    key: operand("the key, such as cart:7"),
    ...CONNECTION_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre explain greeting"],
  run: async (args, platform) => {
    const namespace = namespaceOf(platform, args);
    const target = keyTarget(`/v1/cluster/explain/${encodeURIComponent(namespace)}`, args.key);
    const view = await getJson<ExplainView>(await connectChecked(platform, args), target);
    if (args.json === true) await printJson(platform, view);
    else await platform.stdout.write(render(namespace, args.key, view));
    return EXIT.done;
  },
});

function render(namespace: string, key: string, view: ExplainView): string {
  const isAtomic = view.owners.some(({ atomic }) => atomic !== undefined);
  const rows = isAtomic ? view.owners.map(atomicRow) : view.owners.flatMap(ownerRows);
  const details = isAtomic ? ["REVISION", "BALLOT", "PROMISE", "RECEIPTS"] : ["WRITTEN", "DOT"];
  const size = view.owners.some(({ counter }) => counter !== undefined) ? "AMOUNT" : "BYTES";
  const short = (id: string): string => id.slice(0, 8);
  const fallbacks = view.fallbacks.map(short).join(", then ") || "none, there is no other node";
  const silent = view.owners.filter((owner) => owner.siblings === null);
  return [
    `${JSON.stringify(key)} of namespace ${namespace}: ${verdict(view)} (partition ${view.partition})`,
    ...partitionKeyLines(view),
    "",
    table(["REPLICA", "REGION", "STATE", "HOLDS", size, ...details], rows),
    ...silent.map(({ id, error }) => `${short(id)} did not respond: ${error ?? "unknown reason"}`),
    ...view.owners.flatMap(transactionLines),
    ...view.hints.map((hint) => `${short(hint.at)} holds a hint for ${short(hint.for)}`),
    `Fallbacks: ${isAtomic ? "none, only its replicas vote on an atomic key" : fallbacks}`,
    "",
  ].join("\n");
}

function partitionKeyLines({ partitionKey }: ExplainView): string[] {
  if (partitionKey === undefined) return [];
  const { prefix } = partitionKey;
  const text =
    prefix === null
      ? "none, the key has too few delimiters and is hashed whole"
      : terminalName(JSON.stringify(prefix));
  return [`Partition key: ${text} (${ruleText(partitionKey)})`];
}

function transactionLines({ id, atomic }: OwnerView): string[] {
  const { lockedSinceMs, decisions } = atomic ?? {};
  const lines: string[] = [];
  if (lockedSinceMs !== undefined) {
    lines.push(`holds the lock of a transaction that began at ${isoTime(lockedSinceMs)}`);
  }
  if (decisions !== undefined) {
    lines.push(`holds ${counted(decisions, "commit")} whose other keys may be unfinished`);
  }
  return lines.map((line) => `${id.slice(0, 8)} ${line}`);
}

function ownerRows(owner: OwnerView): string[][] {
  const who = [owner.id.slice(0, 8), owner.region, owner.state];
  if (owner.siblings === null) return [[...who, "?"]];
  if (owner.siblings.length === 0) return [[...who, "nothing"]];
  return owner.siblings.map((sibling, index) => [
    ...(index === 0 ? who : ["", "", ""]),
    ...heldBy(sibling),
    // Stamps are microseconds since 1970.
    isoTime(sibling.stamp / 1000),
    sibling.dot,
  ]);
}

function heldBy({ deleted, bytes, amount }: SiblingView): string[] {
  if (amount === undefined) return deleted ? ["deleted", ""] : ["value", humanBytes(bytes)];
  return [deleted ? "deleted" : "share", amount ?? "expired"];
}

/** A ballot is shown as term.step, so that it can be compared with the promise, which is a term. */
function atomicRow(owner: OwnerView): string[] {
  const [row = []] = ownerRows(owner);
  if (owner.atomic === undefined) return row;
  const { revision, ballot, promise, receipts } = owner.atomic;
  const [id = "", region = "", state = "", holds = "", bytes = ""] = row;
  if (ballot === 0) return [id, region, state, holds, "", "", "", `${promise || ""}`];
  const step = `${Math.floor(ballot / TERM_STEPS)}.${ballot % TERM_STEPS}`;
  return [id, region, state, holds, bytes, `${revision}`, step, `${promise}`, `${receipts ?? "?"}`];
}

/** Summarizes what the replicas hold and whether they agree. */
function verdict({ owners }: ExplainView): string {
  const responses = owners.flatMap(({ siblings }) => (siblings === null ? [] : [siblings]));
  const responded = `${responses.length} of ${counted(owners.length, "replica")} responded`;
  const [first] = responses;
  if (first === undefined) return responded;
  const states = new Set(responses.map((siblings) => siblings.map(({ dot }) => dot).join()));
  const sum = owners.find(({ counter }) => counter !== undefined)?.counter?.sum;
  const held = sum === undefined ? contents(first) : sumText(sum);
  if (states.size === 1) return `${held}; ${responded} and agree`;
  const isAtomic = owners.some(({ atomic }) => atomic !== undefined);
  const repair = isAtomic ? "the next write or anti-entropy" : "the next read";
  return `${responded} and differ: ${repair} repairs them`;
}

function sumText(sum: string | null): string {
  return sum === null ? "deleted, or its window has ended" : `a counter at ${sum}`;
}

function contents(siblings: readonly SiblingView[]): string {
  const values = siblings.filter(({ deleted }) => !deleted).length;
  if (siblings.length === 0) return "no such key";
  if (values === 0) return "deleted";
  return values === 1 ? "one value" : counted(values, "concurrent value");
}
