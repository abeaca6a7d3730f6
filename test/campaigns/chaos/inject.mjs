/**
 * Loaded into a node's process before the node (`--import` on Node, `--preload` on Bun): lets the campaign skew its
 * clock and stall its event loop through the file that GYRE_CHAOS_CONTROL names. The store itself knows of no such
 * thing.
 *
 *     { "skewMs": 250000, "stallMs": 2000, "stallEveryMs": 3000 }
 */
import { readFileSync } from "node:fs";
import process from "node:process";

const POLL_MS = 50;
const path = process.env["GYRE_CHAOS_CONTROL"] ?? "";
const realNow = Date.now;
let control = { skewMs: 0, stallMs: 0, stallEveryMs: 0 };
let lastStallMs = performance.now();

Date.now = () => realNow() + control.skewMs;

function poll() {
  try {
    control = { ...control, ...JSON.parse(readFileSync(path, "utf8")) };
  } catch {
    // The file is missing or half written. The next poll will read it.
  }
  const nowMs = performance.now();
  if (control.stallMs === 0 || nowMs - lastStallMs < control.stallEveryMs) return;
  while (performance.now() - nowMs < control.stallMs);
  lastStallMs = performance.now();
}

poll();
setInterval(poll, POLL_MS).unref();
