/** Crashes at one point in many ways, and checks that the next start has every acknowledged write. */
import { createHash } from "node:crypto";
import type { SeededRandom } from "../seeded-random.ts";
import type { BlockWrite } from "./cached-file.ts";
import type { Device } from "./device.ts";
import type { Recovered } from "./recovery.ts";

export interface CrashPointParts {
  readonly device: Device;
  readonly random: SeededRandom;
  /** How many combinations of surviving blocks are tried at one point. */
  readonly combinationsMax: number;
  readonly recover: (database: Buffer, log: Buffer) => Recovered;
}

export class CrashPoints {
  readonly #parts: CrashPointParts;
  /** By the hash of the files. Most points leave what an earlier one could leave too. */
  readonly #recovered = new Map<string, Recovered>();

  constructor(parts: CrashPointParts) {
    this.#parts = parts;
  }

  /** How many different states were started from. */
  get states(): number {
    return this.#recovered.size;
  }

  /** What a crash now would break, or null. `allowed` are the contents that it may leave. */
  faultOf(allowed: readonly string[]): string | null {
    const { device, random, combinationsMax } = this.#parts;
    const { database, log } = device;
    const afterKill = this.#faultIn(database.cached, log.cached, allowed);
    if (afterKill !== null) return `a kill: ${afterKill}`;
    const writes = [...database.unsynced, ...log.unsynced];
    for (const chosen of combinations(writes, combinationsMax, random)) {
      const kept = new Set(chosen);
      const fault = this.#faultIn(database.afterPowerCut(kept), log.afterPowerCut(kept), allowed);
      if (fault === null) continue;
      const pattern = writes.map((write) => (kept.has(write) ? "1" : "0")).join("");
      return `a power cut that keeps the unsynced blocks [${pattern}]: ${fault}`;
    }
    return null;
  }

  #faultIn(database: Buffer, log: Buffer, allowed: readonly string[]): string | null {
    const id = createHash("sha1").update(database).update(log).digest("hex");
    const found = this.#recovered.get(id) ?? this.#parts.recover(database, log);
    this.#recovered.set(id, found);
    if ("damage" in found) return found.damage;
    if (allowed.includes(found.content)) return null;
    return `the node holds ${found.content}, and had acknowledged ${allowed[0]}`;
  }
}

/**
 * All combinations if there are at most `most`. Otherwise none of the blocks, and random ones. Half of those keep only
 * the blocks from some point on, because a log's beginning decides how the rest is read.
 */
function combinations(
  writes: readonly BlockWrite[],
  most: number,
  random: SeededRandom,
): BlockWrite[][] {
  if (2 ** writes.length <= most) {
    return Array.from({ length: 2 ** writes.length }, (_, bits) =>
      writes.filter((_write, i) => (bits >> i) & 1),
    );
  }
  return Array.from({ length: most }, (_, i) => {
    if (i === 0) return [];
    if (i % 2 === 1) return writes.slice(1 + random.below(writes.length - 1));
    const share = random.pick([0.2, 0.5, 0.9]);
    return writes.filter(() => random.chance(share));
  });
}
