/** Tells from a server's replies whether its keys are the current ones: it may be a Sentinel, or a stale replica. */
import { terminalName } from "../../program/text/output.ts";

/** Three of the pings that a primary sends every 10 s. Redis itself reports the link as up for 60 s. */
const SILENCE_SECONDS_MAX = 30;

function fieldOf(info: string, name: string): string | undefined {
  return new RegExp(`^${name}:(.*)$`, "m").exec(info)?.[1];
}

/** What to do instead, if `INFO server` and `INFO sentinel` are those of a Sentinel. Null otherwise. */
export function sentinelFault(info: string): string | null {
  if (fieldOf(info, "(?:redis|server)_mode") !== "sentinel") return null;
  const primaries = [...info.matchAll(/^master\d+:name=([^,]*),.*?address=([^,\s]*)/gm)].map(
    ([, name, address]) => `${address} (${name})`,
  );
  const known = primaries.length === 0 ? "" : `: ${primaries.join(", ")}`;
  return `it is a Sentinel, which holds no keys. Give the address of the primary${known}`;
}

/** Describes the server if `INFO replication` shows a replica that is cut off from its primary. Null otherwise. */
export function staleness(info: string): string | null {
  const status = fieldOf(info, "master_link_status");
  if (status === undefined) return null;
  const isUp = status === "up";
  const seconds = Number(
    fieldOf(info, isUp ? "master_last_io_seconds_ago" : "master_link_down_since_seconds"),
  );
  if (isUp && !(seconds > SILENCE_SECONDS_MAX)) return null;
  const primary = terminalName(`${fieldOf(info, "master_host")}:${fieldOf(info, "master_port")}`);
  // Redis reports -1 for a link that was never up.
  const state =
    seconds >= 0
      ? `has been cut off from its primary ${primary} for ${seconds} s`
      : `is not in sync with its primary ${primary}`;
  return `a replica that ${state}, so keys may be outdated or missing`;
}
