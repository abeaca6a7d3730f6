/** Renders rebalance plans and progress for people. */

import { counted } from "../../core/base/counted.ts";
import { describeNode, idPrefix, ownAddress } from "../../core/text/node-names.ts";
import type { CommandLine } from "../../program/remote/command-line.ts";
import type { ChangeView } from "../../program/remote/views.ts";
import { humanBytes, table } from "../../program/text/output.ts";
import { placementText } from "../../program/text/placement.ts";
import type { MemberView, PlanView } from "./requests.ts";

/** Only the largest moves are shown: in a big cluster every node sends something to every other. */
const MOVES_SHOWN_MAX = 12;

/** The plan, without the hint on how to apply it. */
export function planText(plan: PlanView): string {
  const { policies, members, moves, warnings } = plan;
  const showsMachines = members.some((member) => machineText(member) !== "-");
  const byMachine = members.toSorted((a, b) => (a.machine ?? "").localeCompare(b.machine ?? ""));
  const rows = byMachine.map((member) => [
    idPrefix(member.id),
    ownAddress(member, members) || "(unknown)",
    member.region,
    ...(showsMachines ? [machineText(member)] : []),
    member.change ?? "stays",
    fromTo(member.unitsBefore, member.unitsAfter, String),
    fromTo(member.bytesBefore, member.bytesAfter, humanBytes),
  ]);
  const largest = [...moves].sort((a, b) => b.units - a.units).slice(0, MOVES_SHOWN_MAX);
  const others = moves.length - largest.length;
  return [
    ...policies.map(policyLine),
    ...(policies.length === 0 ? [] : [""]),
    table(
      [
        "NODE",
        "ADDRESS",
        "REGION",
        ...(showsMachines ? ["MACHINE"] : []),
        "PLAN",
        "SHARDS",
        "BYTES",
      ],
      rows,
    ),
    moveText(plan),
    ...largest.map(
      ({ from, to, units: count, bytes: size }) =>
        `  ${from === null ? "new copy" : idPrefix(from)} -> ${to === null ? "dropped" : idPrefix(to)}  ${counted(count, "shard")}, ${humanBytes(size)}`,
    ),
    ...(others === 0 ? [] : [`  and ${counted(others, "smaller move")}; --json shows them all`]),
    ...warnings.map((warning) => `Warning: ${warning}`),
    "",
  ].join("\n");
}

/** `db1`, or `(none) -> db1` if the plan changes the label. */
function machineText({ machine, machineBefore }: PlanView["members"][number]): string {
  if (machineBefore === undefined) return machine ?? "-";
  return `${machineBefore ?? "(none)"} -> ${machine ?? "(none)"}`;
}

function policyLine({ name, before, after, namespaces }: PlanView["policies"][number]): string {
  const change = `${placementText(before)} -> ${placementText(after)}`;
  return `Placement policy ${name}: ${change}, for the ${namespaces.length === 1 ? "namespace" : "namespaces"} ${namespaces.join(", ") || "created later"}`;
}

function moveText({ moves, units: shards, bytes, waves: rounds }: PlanView): string {
  if (shards === 0) return "No data moves.";
  const what = counted(shards, "shard");
  if (moves.every(({ to }) => to === null))
    return `${what} will have fewer copies. Nothing is copied:`;
  return `${what} with ${about(bytes)} will move in ${counted(rounds, "round")}:`;
}

function about(bytes: number): string {
  return `about ${humanBytes(bytes)}`;
}

function fromTo(before: number, after: number, show: (value: number) => string): string {
  return before === after ? show(after) : `${show(before)} -> ${show(after)}`;
}

export function durationText(ms: number): string {
  const seconds = Math.ceil(ms / 1000);
  if (seconds < 100) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 100 ? `${minutes} min` : `${Math.round(minutes / 60)} h`;
}

export function sumOf(
  members: readonly MemberView[],
  figure: (member: MemberView) => number,
): number {
  return members.reduce((sum, member) => sum + figure(member), 0);
}

/** The output of `gyre cluster ring`. */
export function changeText(view: ChangeView, commandLine: CommandLine): string {
  const { members } = view;
  const isCopying = members.some((member) => member.unitsToCopy > 0);
  const rows = members.map((member) => [
    idPrefix(member.id),
    ownAddress(member, members) || "(unknown)",
    member.isHeard ? member.role : `${member.role}, silent`,
    String(member.units),
    ...(isCopying ? [copiedText(member)] : []),
  ]);
  const head = ["NODE", "ADDRESS", "ROLE", "SHARDS", ...(isCopying ? ["COPIED"] : [])];
  return [
    `${headlineOf(view)}; layout version ${view.layoutVersion}`,
    ...waitLines(view, commandLine),
    "",
    table(head, rows),
    ...orphanedRowLines(view),
    ...silentLines(view, commandLine),
    ...newcomerLines(view, commandLine),
  ].join("\n");
}

function headlineOf(view: ChangeView): string {
  const { state, unitsLeft: shardsLeft, bytesLeft, rowsToHandOff, stalledMs } = view;
  if (state === "settled") return "Settled: all shards are in place";
  const toGo = `${counted(shardsLeft, "shard")}${bytesLeft === 0 ? "" : ` with ${about(bytesLeft)}`}`;
  if (state === "paused") return `Stopped by an operator: ${toGo} would move`;
  const since = stalledMs === 0 ? "" : ` for ${durationText(stalledMs)}`;
  const parts = [
    `${Math.floor(view.progress * 100)} % done`,
    shardsLeft === 0 ? "all shards have moved" : `${toGo} to go`,
    ...(rowsToHandOff === 0 ? [] : [`${counted(rowsToHandOff, "row")} to hand off`]),
  ];
  return `${isBlocked(view) ? `Blocked${since}` : "Rebalancing"}: ${parts.join(", ")}`;
}

function copiedText(member: MemberView): string {
  const { unitsToCopy, unitsCopied, keysCopied, bytesCopied, bytesPerSecond } = member;
  if (unitsToCopy === 0) return "";
  const rate = bytesPerSecond === 0 ? "" : ` at ${humanBytes(bytesPerSecond)}/s`;
  return `${unitsCopied} of ${unitsToCopy}: ${counted(keysCopied, "key")}, ${humanBytes(bytesCopied)}${rate}`;
}

/** True if the rebalance is stalled, or needs a node that is unreachable. */
export function isBlocked(view: ChangeView): boolean {
  return view.stalls.length > 0 || view.waits?.why === "away" || awayOf(view).length > 0;
}

/** The unreachable nodes among those being waited for. The rest may be healthy, and waiting for these too. */
function awayOf({ waits, members }: ChangeView): readonly string[] {
  if (waits === null || waits.why === "away") return waits?.for ?? [];
  const silent = new Set(members.filter(({ isHeard }) => !isHeard).map(({ id }) => id));
  return waits.for.filter((id) => silent.has(id));
}

const REASONS = {
  paused: "",
  copying: "to copy its new shards",
  switching: "to adopt the newest layout",
  away: "which is unreachable",
  "handing-over": "to hand off its remaining data",
} as const;

/** Short enough to fit beside a progress bar: `copying: 809c6ac8 and 2 others`. Empty if nothing is awaited. */
export function waitNote(view: ChangeView): string {
  const { waits, stalls } = view;
  if (stalls.length > 0) return `blocked: ${stalls.map(({ reason }) => reason).join("; ")}`;
  const [first, ...others] = isBlocked(view) ? awayOf(view) : (waits?.for ?? []);
  if (waits === null || first === undefined) return "";
  const more = others.length === 0 ? "" : ` and ${counted(others.length, "other")}`;
  const reason = isBlocked(view) ? "blocked, unreachable" : waits.why.replace("-", " ");
  return `${reason}: ${idPrefix(first)}${more}`;
}

function waitLines(view: ChangeView, commandLine: CommandLine): readonly string[] {
  const { waits, members, stalls } = view;
  if (view.state === "paused") return [`To continue, see ${commandLine("cluster plan")}`];
  if (stalls.length > 0) {
    // If the advice ends in a command, add the connection flags of the current command to it.
    const completed = (advice: string): string =>
      advice.replace(/: gyre (cluster .*)$/, (_, words: string) => `: ${commandLine(words)}`);
    return stalls.flatMap(({ reason, advice }) => [reason, `  ${completed(advice)}`]);
  }
  if (waits === null || waits.for.length === 0) return [];
  const away = awayOf(view);
  const named = (isBlocked(view) ? away : waits.for).map((id) =>
    describeNode(members.find((member) => member.id === id) ?? { id, url: "" }, members),
  );
  const [first = ""] = away;
  const reason = REASONS[isBlocked(view) ? "away" : waits.why];
  return [
    `Waiting for ${named.join(", ")} ${reason}`.replace(" which", ", which"),
    ...(isBlocked(view)
      ? [
          `Start it again. If it will never return: ${commandLine(`cluster remove ${idPrefix(first)}`)}`,
          `To stop the rebalance: ${commandLine("cluster abort")}`,
        ]
      : []),
  ];
}

function orphanedRowLines({ members }: ChangeView): readonly string[] {
  return members
    .filter(({ leftOvers: orphanedRows }) => orphanedRows > 0)
    .map(({ id, leftOvers: orphanedRows }) => {
      const rows = counted(orphanedRows, "row");
      return `${idPrefix(id)} still has ${rows} of shards that have moved. It drops them after the last round at the latest\n`;
    });
}

/** Unreachable nodes that block nothing, but leave their shards with fewer copies. */
function silentLines(view: ChangeView, commandLine: CommandLine): readonly string[] {
  const silent = view.members.filter(({ isHeard, role }) => !isHeard && role === "stays");
  if (silent.length === 0 || isBlocked(view)) return [];
  return silent.map(({ id }) => {
    const remove = commandLine(`cluster remove ${idPrefix(id)}`);
    return `${idPrefix(id)} is not responding. Start it again; if it will never return: ${remove}\n`;
  });
}

function newcomerLines(
  { members, newcomers }: ChangeView,
  commandLine: CommandLine,
): readonly string[] {
  if (newcomers.length === 0) return [];
  const lines = newcomers.map((newcomer) => {
    const { takenInMs, reason } = newcomer;
    const when = takenInMs === null ? reason : `joins in ${Math.ceil(takenInMs / 1000)} s`;
    return `New: ${describeNode(newcomer, [...members, ...newcomers])} ${when}`;
  });
  return [...lines, `To see what will move: ${commandLine("cluster plan")}`, ""];
}
