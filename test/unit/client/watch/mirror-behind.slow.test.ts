/**
 * A mirror that falls far behind whole nodes, in virtual time. At every moment it has each write that was acknowledged
 * `ageMs` ago, or refuses to be read. Once the trouble ends it catches up, although the writes go on.
 */
import { expect, test } from "bun:test";
import process from "node:process";
import { createClient, type GyreMirror } from "../../../../src/client/client.ts";
import { SeededRandom } from "../../../simulation/seeded-random.ts";
import { Link, TroubledCluster } from "./troubled-cluster.ts";

/** In seed 2 of `starvedNodes`, a request waits at its node. That wait used to stay in `ageMs` for an hour. */
const SEEDS = Number(process.env["MIRROR_SEEDS"] ?? 3);
const PREFIX = "online:";
/** Together they exceed the queue that a node keeps for a reader, and the buffers of the sockets. */
const KEYS = 200;
const VALUE_BYTES = 2_000;
const WRITES_PER_BATCH = 8;
const TTL_SECONDS = 5;
const MAX_STALE_MS = 15_000;
/** A beat, a second, the longest delay of a request that a mirror tolerates, and the network's. */
const HEALTHY_AGE_MS = 7_500;
/** The longest silence that a client tolerates, its longest pause before a reconnect, and time for the state. */
const CATCH_UP_MS = 75_000;
/** Coordinates all writes, and is never starved, so that the writes of a key are ordered. */
const WRITER = 2;

interface Write {
  /** Undefined for a delete. */
  readonly text: string | undefined;
  /** The earliest time at which the value may be gone. */
  readonly expiresMs: number;
  /** Infinite if its outcome is unknown. */
  acknowledgedMs: number;
}

interface Scene {
  readonly cluster: TroubledCluster;
  readonly link: Link;
  readonly random: SeededRandom;
}

/** Causes one episode of a trouble, and returns how long it lasts. */
type Trouble = (scene: Scene) => number;

const slowReader: Trouble = ({ link, random }) => {
  link.bytesPerSecond = random.pick([500, 2_000, 6_000]);
  return random.between(20_000, 40_000);
};
const longBacklog: Trouble = ({ link, random }) => {
  link.bytesPerSecond = link.bytesPerSecond === 0 ? 40_000 : 0;
  return link.bytesPerSecond === 0 ? random.between(30_000, 140_000) : random.between(500, 8_000);
};
const starvedNodes: Trouble = ({ cluster, random }) => {
  const stallMs = random.pick([2_000, 8_000, 20_000, 35_000]);
  cluster.stall(0, stallMs);
  cluster.stall(1, random.between(0.5, 1) * stallMs);
  return stallMs + random.between(20, 300);
};
const cutConnections: Trouble = ({ link, random }) => {
  link.bytesPerSecond = 10_000;
  for (const cut of [...link.cuts]) cut();
  return random.between(200, 6_000);
};
const anyTrouble: Trouble = (scene) =>
  scene.random.pick([slowReader, longBacklog, starvedNodes, cutConnections])(scene);

class History {
  readonly #writes = new Map<string, Write[]>();
  readonly #scene: Scene;
  #count = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  /** Puts, puts with a TTL and deletes of neighbouring keys, in one batch. */
  async write(first: number, count: number): Promise<void> {
    const { cluster, random } = this.#scene;
    const writes: Write[] = [];
    const ops = Array.from({ length: count }, (_, i) => {
      const key = `${PREFIX}${(first + i) % KEYS}`;
      const text = random.chance(0.15) ? undefined : `${this.#count++}`.padEnd(VALUE_BYTES, ".");
      const ttl = random.chance(0.15) ? TTL_SECONDS : undefined;
      // An expiry is rounded to seconds.
      const expiresMs = cluster.nowMs + ((ttl ?? Number.POSITIVE_INFINITY) - 1) * 1000;
      const write = { text, expiresMs, acknowledgedMs: Number.POSITIVE_INFINITY };
      writes.push(write);
      this.#writes.set(key, [...(this.#writes.get(key) ?? []), write]);
      return text === undefined
        ? { op: "delete", key }
        : { op: "put", key, value: btoa(text), ttl };
    });
    const headers = { "content-type": "application/json" };
    const init = { method: "POST", headers, body: JSON.stringify({ ops }) };
    const target = "/v1/batch/default?consistency=quorum";
    const response = await cluster.nodes.live.fetch(target, init, WRITER);
    const { results = [] } = (await response.json()) as { results?: { status: number }[] };
    for (const [i, write] of writes.entries())
      if (results[i]?.status === 204) write.acknowledgedMs = cluster.nowMs;
  }

  /** The keys for which the mirror shows neither the last write that was acknowledged by then, nor a later one. */
  missedBy(mirror: GyreMirror, byMs: number): string[] {
    const { nowMs } = this.#scene.cluster;
    const missed = [...this.#writes].filter(([key, writes]) => {
      const last = writes.findLastIndex(({ acknowledgedMs }) => acknowledgedMs < byMs);
      if (last < 0) return false;
      const shown = mirror.getText(key);
      const explains = ({ text, expiresMs }: Write): boolean =>
        text === shown || (shown === undefined && expiresMs <= nowMs);
      return !writes.slice(last).some(explains);
    });
    return missed.map(([key]) => key);
  }
}

async function begin(seed: number) {
  const cluster = new TroubledCluster();
  const { nodes } = cluster;
  await nodes.settle(nodes.live.ready());
  await nodes.pass(10_000);
  const random = new SeededRandom(seed);
  const scene = { cluster, link: new Link(), random };
  const history = new History({ ...scene, random: random.fork() });
  for (let first = 0; first < KEYS; first += 50) await nodes.settle(history.write(first, 50));
  // With one endpoint, it has nowhere to go.
  const endpoints = seed % 2 === 0 ? ["http://node:1"] : ["http://node:1", "http://node:2"];
  const client = createClient({ endpoints, world: cluster.worldOf(scene.link, random.fork()) });
  const lenient = await nodes.settle(client.mirror(PREFIX));
  const strict = await nodes.settle(client.mirror(PREFIX, { maxStaleMs: MAX_STALE_MS }));
  return { scene, history, lenient, strict };
}

function isStale(mirror: GyreMirror): boolean {
  try {
    mirror.keys();
    return false;
  } catch (error) {
    expect(error).toMatchObject({ code: "stale" });
    return true;
  }
}

async function fallBehind(trouble: Trouble, seed: number): Promise<void> {
  const { scene, history, lenient, strict } = await begin(seed);
  const { cluster, link, random } = scene;
  const { nodes } = cluster;
  const seen = { stale: false, missing: false };
  const pass = async (durationMs: number): Promise<void> => {
    for (const endMs = cluster.nowMs + durationMs; cluster.nowMs < endMs;) {
      await nodes.pass(Math.min(500, endMs - cluster.nowMs));
      expect(history.missedBy(lenient, cluster.nowMs - lenient.ageMs)).toEqual([]);
      seen.missing ||= history.missedBy(lenient, cluster.nowMs).length > 0;
      if (isStale(strict)) seen.stale = true;
      else expect(history.missedBy(strict, cluster.nowMs - MAX_STALE_MS)).toEqual([]);
    }
  };
  let isWriting = true;
  const keepWriting = async (keys: SeededRandom): Promise<void> => {
    while (isWriting) {
      await history.write(keys.below(KEYS), WRITES_PER_BATCH);
      await cluster.sleep(keys.between(0, 1_500));
    }
  };
  const writing = keepWriting(random.fork());

  // A run counts only if the mirror did fall far behind.
  const startMs = cluster.nowMs;
  while (cluster.nowMs < startMs + 90_000 || !(seen.stale && seen.missing)) {
    expect(cluster.nowMs - startMs).toBeLessThan(900_000);
    await pass(trouble(scene));
  }

  link.bytesPerSecond = Number.POSITIVE_INFINITY;
  const healedMs = cluster.nowMs;
  while (Math.max(lenient.ageMs, strict.ageMs) > HEALTHY_AGE_MS) {
    expect(cluster.nowMs - healedMs).toBeLessThan(CATCH_UP_MS);
    await pass(500);
  }

  // It also stays current, once a connection from the time of the trouble has been replaced.
  await pass(20_000);
  for (let look = 0; look < 12; look++) {
    await pass(500);
    expect(Math.max(lenient.ageMs, strict.ageMs)).toBeLessThan(HEALTHY_AGE_MS);
  }

  isWriting = false;
  await nodes.settle(writing);
  await nodes.settle(history.write(0, WRITES_PER_BATCH));
  const writtenMs = cluster.nowMs;
  for (const mirror of [lenient, strict]) {
    await nodes.settle(mirror.synced());
    expect(history.missedBy(mirror, writtenMs)).toEqual([]);
    mirror.close();
  }
  await nodes.settle(nodes.live.stop());
}

const TROUBLES = { slowReader, longBacklog, starvedNodes, cutConnections, anyTrouble };

for (const [name, trouble] of Object.entries(TROUBLES)) {
  test.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
    `a mirror knows how far behind it is, and then catches up: ${name}, seed %d`,
    (seed) => fallBehind(trouble, seed),
  );
}
