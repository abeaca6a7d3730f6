/** Seeded random damage to the files of a stopped node. */
import { existsSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export const DAMAGES = ["flip", "zero a page", "truncate", "empty"] as const;
export type Damage = (typeof DAMAGES)[number];

/** Weighted towards the database, which is the largest file. */
const FILES = [
  "gyre.db",
  "gyre.db",
  "gyre.db",
  "gyre.db-wal",
  "gyre.db-wal",
  "identity.json",
  "identity.copy.json",
  "high-water",
] as const;
const PAGE_BYTES = 4096;
const BITS_MAX = 8;

/** A description of the damage, for the report. */
export interface Done {
  readonly file: string;
  readonly damage: Damage;
  readonly detail: string;
}

export function damageOne(data: string, below: (limit: number) => number): Done {
  const there = FILES.filter((name) => {
    const file = join(data, name);
    return existsSync(file) && statSync(file).size > 0;
  });
  const name = there[below(there.length)] ?? "gyre.db";
  const damage = DAMAGES[below(DAMAGES.length)] ?? "flip";
  return { file: name, damage, detail: act(join(data, name), damage, below) };
}

/** Flips this many bits of the database. */
export function flipMany(data: string, count: number, below: (limit: number) => number): Done {
  flip(join(data, "gyre.db"), count, below);
  return { file: "gyre.db", damage: "flip", detail: `${count} bits` };
}

function flip(file: string, count: number, below: (limit: number) => number): string {
  const bytes = readFileSync(file);
  const bits = Array.from({ length: count }, () => below(bytes.length * 8));
  for (const bit of bits) {
    const at = bit >> 3;
    bytes[at] = (bytes[at] ?? 0) ^ (1 << (bit & 7));
  }
  writeFileSync(file, bytes);
  return `bits ${bits.join(" ")}`;
}

function act(file: string, damage: Damage, below: (limit: number) => number): string {
  const bytes = readFileSync(file);
  switch (damage) {
    case "flip":
      return flip(file, 1 + below(BITS_MAX), below);
    case "zero a page": {
      const at = below(Math.ceil(bytes.length / PAGE_BYTES)) * PAGE_BYTES;
      bytes.fill(0, at, Math.min(at + PAGE_BYTES, bytes.length));
      writeFileSync(file, bytes);
      return `bytes ${at} to ${at + PAGE_BYTES}`;
    }
    case "truncate": {
      const size = below(bytes.length);
      truncateSync(file, size);
      return `${bytes.length} to ${size} bytes`;
    }
    case "empty":
      truncateSync(file, 0);
      return `${bytes.length} bytes`;
  }
}
