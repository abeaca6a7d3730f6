import type { Random } from "../../src/env/random.ts";

/** One salt for each purpose. Equal salts would give equal streams. */
const SALTS = {
  options: 0x9e3779b1,
  "options of a small world": 0x85ebca6b,
  "options of forgetting": 0xc2b2ae35,
  "how many races": 0x165667b1,
  "further faults": 0x27d4eb2f,
  races: 0xd6e8feb9,
  "pages of lists": 0xa0761d65,
  "owners out of reach": 0x5bd1e995,
  "values in files": 0x2545f491,
  "read-ahead": 0x7ead_a4ed,
  "time of file calls": 0xe7037ed1,
  "files that rot": 0x94d049bb,
  "failed fsyncs": 0x3c6ef372,
  "options of a ring that changes": 0xbf58476d,
  "options of a small ring": 0x7feb352d,
  "further options of a ring": 0x846ca68b,
  wishes: 0x369dea0f,
  "gateways of a ring that changes": 0xb5297a4d,
  "how many cuts at steps": 0x68e31da5,
  "cuts at steps": 0x1b56c4e9,
  "closed ports": 0x2c1b3c6d,
  "options of lateness": 0x3c6ef373,
  "hanging proxy": 0xa54ff53b,
  "long pauses": 0x510e527f,
  "clocks of clients": 0x9b05688d,
  trials: 0x1f83d9ab,
  backups: 0x297a2d39,
  chain: 0x27d4eb2f,
  "stale reads": 0x4cf5ad43,
  "entries of sessions": 0x4a7484aa,
  "levels of lists": 0x52dce729,
  "options of clocks": 0x71374491,
  "wrong clocks": 0x59f111f1,
  "options of kinds": 0x38495ab5,
  "clients of kinds": 0x6c8e9cf5,
  "options of watch": 0x72e2a4d3,
  readers: 0x4be98135,
  "a narrow watch": 0x550c7dc3,
  "options of overload": 0x12835b01,
  "clients that leave": 0x243185bf,
  "options of fsyncs": 0x923f82a5,
  fsyncs: 0xab1c5ed5,
  "slow disks": 0xd807aa99,
  "options of partition keys": 0x550c7dc3,
  "quotas of lists": 0x72be5d75,
  "runs of dead rows": 0x5d1a7b39,
  "ranges of lists": 0x80deb1ff,
  "narrow lists after healing": 0x9bdc06a7,
  "options of gray faults": 0xc19bf175,
  "NAT resets": 0xe49b69c1,
  "scene of the latency check": 0xefbe4787,
  "requests of the latency check": 0x0fc19dc7,
  "peer streams": 0x240ca1cd,
  "options of expiry": 0x2de92c6f,
  "options of machines": 0x5cb0a9dd,
  "faults of machines": 0x76f988db,
  "orders for machines": 0x983e5153,
  labelling: 0xa831c66d,
  "machines out of reach": 0xb00327c9,
  supervisors: 0x650a7354,
  "outage of a machine": 0xbf597fc7,
  "options of checkpoints": 0xc6e00bf3,
  "faults of checkpoints": 0xd5a79147,
  "moves of a checkpoint trial": 0x06ca6351,
  "writes of a checkpoint trial": 0x14292967,
  "blocks that survive": 0x27b70a85,
  "options of transactions": 0x2e1b2139,
  "enabling transactions": 0x4d2c6dfd,
  "options of the local channel": 0x53380d13,
  "local sockets": 0x766a0abb,
  "faults of the local channel": 0x81c2c92f,
  rivals: 0x92722c85,
  "options of full disks": 0xa2bfe8a1,
  "failing commits": 0xa81a664b,
  contests: 0xc24b8b71,
  "options of applications": 0xc76c51a3,
  applications: 0xd192e819,
};

/** An independent stream for this purpose. Drawing from it changes nothing else in the seed's world. */
export function streamOf(seed: number, purpose: keyof typeof SALTS): SeededRandom {
  const random = new SeededRandom(Math.imul(seed + 1, SALTS[purpose]));
  // Neighbouring seeds must not begin with similar numbers.
  random.next();
  return random;
}

/** Mulberry32: small, fast and identical on every runtime. */
export class SeededRandom implements Random {
  #state: number;

  constructor(seed: number) {
    this.#state = seed | 0;
  }

  /** 0 .. 2^32-1. */
  next(): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(this.#state ^ (this.#state >>> 15), 1 | this.#state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return (mixed ^ (mixed >>> 14)) >>> 0;
  }

  below(limit: number): number {
    return limit <= 1 ? 0 : this.next() % limit;
  }

  bytes(count: number): Uint8Array {
    const bytes = new Uint8Array(count);
    let word = 0;
    for (let i = 0; i < count; i++) {
      if (i % 4 === 0) word = this.next();
      bytes[i] = word & 0xff;
      word >>>= 8;
    }
    return bytes;
  }

  /** 0 inclusive to 1 exclusive. */
  fraction(): number {
    return this.next() / 4_294_967_296;
  }

  chance(probability: number): boolean {
    return this.fraction() < probability;
  }

  /** A fraction between the two. */
  between(low: number, high: number): number {
    return low + (high - low) * this.fraction();
  }

  /** An integer from low to high, both inclusive. */
  integer(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }

  /** REQUIRES: at least one. */
  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }

  /** Picks an index with probability proportional to its weight. */
  weighted(weights: readonly number[]): number {
    let total = 0;
    for (const weight of weights) total += weight;
    let at = this.fraction() * total;
    for (let i = 0; i < weights.length; i++) {
      at -= weights[i] as number;
      if (at < 0) return i;
    }
    return weights.length - 1;
  }

  /** Derives an independent stream. */
  fork(): SeededRandom {
    return new SeededRandom(this.next());
  }
}
