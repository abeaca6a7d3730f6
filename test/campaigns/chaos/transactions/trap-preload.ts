/**
 * Loaded into a node's process before the node, like inject.mjs. It lets the campaign stop a transaction at one of its
 * steps, and switch off the sweeper. The store itself knows of no such thing.
 */
import { dirname } from "node:path";
import process from "node:process";
import { Intents } from "../../../../src/replication/atomic/intents.ts";
import { IntentSweeper } from "../../../../src/replication/transactions/intent-sweeper.ts";
import { AIMED, TrapFiles } from "./traps.ts";

const POLL_MS = 100;
const NEVER = new Promise<never>(() => undefined);
const files = new TrapFiles(dirname(process.env["GYRE_CHAOS_CONTROL"] ?? ""));

const send = Intents.prototype.send;
Intents.prototype.send = async function (this: Intents, target, step, budget) {
  const run = () => send.bind(this)(target, step, budget);
  const key = target.text;
  const ambush = key.includes(AIMED) && files.ambushes.find(({ keys }) => keys.includes(key));
  if (!ambush) return run();
  if (files.hasSprung(ambush)) return NEVER;
  const trap = ambush.traps.find((each) => each.key === key && each.step === step.step);
  if (trap === undefined) return run();
  if (trap.when === "after") {
    const outcome = await run();
    if (outcome.status !== "decided") return outcome;
  }
  files.noteSprung(trap);
  return NEVER;
};

const sweep = IntentSweeper.prototype.step;
IntentSweeper.prototype.step = function (this: IntentSweeper) {
  return files.sweeps ? sweep.call(this) : Promise.resolve(POLL_MS);
};
