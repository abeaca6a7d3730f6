import type { Api } from "../../../http/openapi/api.ts";
import { bytes, counted, duration, shortId } from "./format.ts";

const ROLES = { joins: "joins", leaves: "leaves", lost: "is lost" } as const;
const WAITS: Readonly<Record<string, string>> = {
  copying: " to copy its new shards",
  switching: " to adopt the newest layout",
  away: ", which is down",
  "handing-over": " to hand off its remaining rows",
};

/** Who joins or leaves, and how far that has come. */
export function rebalanceTexts(view: Api<"Change">): [who: string, progress: string] {
  const who = view.members.flatMap(({ id, role }) =>
    role === "stays" ? [] : [`${shortId(id)} ${ROLES[role]}`],
  );
  for (const { id, takenInMs, reason } of view.newcomers) {
    const state =
      takenInMs === null ? `is new: ${reason}` : `joins in ${duration(takenInMs / 1000)}`;
    who.push(`${shortId(id)} ${state}`);
  }
  if (view.state === "settled") return [who.join("; "), ""];
  const size = view.bytesLeft === 0 ? "" : ` (about ${bytes(view.bytesLeft)})`;
  const rate = view.members.reduce((all, member) => all + member.bytesPerSecond, 0);
  const notes = [`${Math.floor(view.progress * 100)} %`];
  if (view.unitsLeft > 0) notes.push(`${counted(view.unitsLeft, "shard")}${size} to go`);
  if (view.rowsToHandOff > 0) notes.push(`${counted(view.rowsToHandOff, "row")} to hand off`);
  if (rate > 0) notes.push(`${bytes(rate)}/s`);
  if (view.state === "paused") notes.push("stopped by an operator");
  else if (view.stalls.length > 0) notes.push(`blocked for ${duration(view.stalledMs / 1000)}`);
  else if (view.waits !== null && view.waits.for.length > 0) {
    notes.push(
      `waiting for ${view.waits.for.map(shortId).join(", ")}${WAITS[view.waits.why] ?? ""}`,
    );
  }
  return [who.join("; ") || "Moving data to its new owners", notes.join("; ")];
}
