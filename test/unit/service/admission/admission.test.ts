import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  ADMISSION_WAITING_MAX,
  ADMISSION_LIMIT_UNITS as LIMIT,
  NAMESPACE_LABELS_MAX,
} from "../../../../src/core/base/limits.ts";
import { type Job, Scene } from "../../../support/admission.ts";

/** 30 % of the timeout of 5 s is kept for the work. */
const WAIT_MAX_MS = 3_500;

const started = (jobs: readonly Job[]): Job[] => jobs.filter(({ ticket }) => ticket !== null);

/** A limit of one unit, which a first job fills. */
async function narrow(): Promise<{ scene: Scene; next: () => Promise<Job | undefined> }> {
  const scene = new Scene({ limitUnits: () => 1 });
  scene.add();
  await scene.turn();
  const next = async (): Promise<Job | undefined> => {
    scene.endAll();
    await scene.turn();
    return scene.running[0];
  };
  return { scene, next };
}

describe("without overload", () => {
  test("work starts without a promise or a timer, and seldom needs the end of a turn", async () => {
    const scene = new Scene();
    for (let n = 0; n < 10 * LIMIT; n++) {
      expect(scene.add().ticket).not.toBeNull();
      scene.endAll();
      await scene.turn();
    }
    expect(scene.callbacks).toBe(40);
  });
});

describe("a concurrency limit", () => {
  test("bounds the work in flight, and lets the next start at the end of a turn", async () => {
    const scene = new Scene();
    const jobs = scene.addMany(3 * LIMIT);
    await scene.turn();
    expect(started(jobs)).toEqual(jobs.slice(0, LIMIT));
    scene.end(jobs[0] as Job);
    expect(started(jobs)).toHaveLength(LIMIT);
    await scene.turn();
    expect(started(jobs)).toEqual(jobs.slice(0, LIMIT + 1));
  });

  test("bounds the work of one turn, also if none of it waits", async () => {
    const scene = new Scene();
    const jobs = Array.from({ length: 3 * LIMIT }, () => {
      const job = scene.add();
      scene.endAll();
      return job;
    });
    expect(started(jobs)).toHaveLength(LIMIT);
    await scene.turn();
    expect(started(jobs)).toHaveLength(2 * LIMIT);
  });

  test.each([
    ["write", { distanceMs: (): number => 12 }, 448],
    ["read", { distanceMs: (): number => 12 }, 448],
    ["write", { syncMs: (): number => 12 }, 768],
    ["read", { syncMs: (): number => 12 }, 128],
    ["write", { distanceMs: (): number => 200 }, 4096],
  ] as const)(
    "grows with the time that is only waiting: case %#",
    async (workClass, signals, size) => {
      const scene = new Scene(signals);
      scene.addMany(5_000, { workClass });
      await scene.turns(40);
      expect(scene.running).toHaveLength(size);
    },
  );

  test("does not grow with fsyncs that only seem slow, because the event loop is busy", async () => {
    let syncMs = 0;
    const scene = new Scene({ syncMs: () => syncMs });
    scene.addMany(1_000);
    await scene.turn();
    syncMs = 80;
    await scene.pass(160, 80);
    expect(scene.running).toHaveLength(LIMIT);
  });

  test("keeps work that is slow because turns are long, or because all work is", async () => {
    const busy = new Scene();
    busy.addMany(1_000);
    await busy.pass(600, 200);
    expect(busy.running).toHaveLength(LIMIT);
    const slow = new Scene();
    slow.addMany(1_000);
    await slow.pass(200);
    slow.endAll();
    await slow.pass(400);
    expect(slow.running).toHaveLength(LIMIT);
  });

  test("is left by work that is stuck, and by work that waits for its client", async () => {
    const { scene } = await narrow();
    const [upload, third, fourth] = scene.addMany(3) as [Job, Job, Job];
    await scene.pass(240);
    expect(started([upload, third, fourth])).toEqual([]);
    await scene.pass(20);
    const [receiver] = started([upload, third, fourth]) as [Job];
    receiver.ticket?.receiving();
    await scene.turn();
    expect(started([upload, third, fourth])).toHaveLength(2);
    // It counts again once its body has arrived.
    receiver.ticket?.received();
    for (const job of scene.running) if (job !== receiver) scene.end(job);
    await scene.turn();
    expect(started([upload, third, fourth])).toHaveLength(2);
  });

  test("holds back writes, but no reads, while the disk is behind", async () => {
    let isBehind = true;
    const scene = new Scene({ isBacklogged: () => isBehind });
    const [write, read] = [scene.add(), scene.add({ workClass: "read" })];
    await scene.pass(100);
    expect(started([write, read])).toEqual([read]);
    isBehind = false;
    await scene.pass(20);
    expect(write.ticket?.waitedMs).toBe(120);
  });

  test("prices a tenant's scans by how full its pages were", async () => {
    const scene = new Scene();
    const page = { workClass: "scan", cost: LIMIT } as const;
    const atOnce = async (fill: number): Promise<number> => {
      for (let n = 0; n < 30; n++) scene.running[0]?.ticket?.tenant.noteFill(fill);
      scene.endAll();
      await scene.turns(3);
      return scene.running.length;
    };
    scene.addMany(50, page);
    expect([await atOnce(1), await atOnce(0), await atOnce(1)]).toEqual([1, 16, 1]);
  });
});

describe("a queue", () => {
  test("is first in, first out until it has stood for 100 ms", async () => {
    const { scene, next } = await narrow();
    const jobs = scene.addMany(4);
    await scene.pass(80);
    expect(await next()).toBe(jobs[0] as Job);
    await scene.pass(20);
    expect(await next()).toBe(jobs[3] as Job);
  });

  test("serves the oldest of a burst before they expire", async () => {
    let isBehind = true;
    const scene = new Scene({ isBacklogged: () => isBehind });
    const first = scene.addMany(LIMIT);
    await scene.pass(1_000);
    scene.addMany(LIMIT);
    await scene.pass(1_000);
    isBehind = false;
    await scene.pass(20);
    expect(scene.running).toEqual(first);
  });

  test("does not let a stream of new requests starve a few patient ones", async () => {
    const { scene, next } = await narrow();
    const patient = scene.addMany(20);
    await scene.pass(100);
    for (let ms = 100; ms < WAIT_MAX_MS; ms += 20) {
      scene.add();
      await next();
      await scene.pass(20);
    }
    expect(started(patient)).toHaveLength(20);
  });

  test("does not rescue old requests if that cannot keep up", async () => {
    const { scene, next } = await narrow();
    const ages: number[] = [];
    for (let ms = 0; ms < 2 * WAIT_MAX_MS; ms += 20) {
      scene.addMany(3);
      ages.push((await next())?.ticket?.waitedMs ?? Number.NaN);
      await scene.pass(20);
    }
    expect(Math.max(...ages.slice(-100))).toBe(0);
  });

  test("alternates between new requests and the parts of started ones", async () => {
    const { scene, next } = await narrow();
    scene.addMany(2);
    scene.addMany(2, { isContinuation: true });
    const order = [await next(), await next(), await next(), await next()];
    expect(order.map((job) => job?.demand.isContinuation)).toEqual([true, false, true, false]);
  });

  test("refuses what has too little time left, and drops what nobody waits for", async () => {
    const scene = new Scene({ isBacklogged: () => true });
    const [leaves, stays] = scene.addMany(2) as [Job, Job];
    leaves.isGone = true;
    await scene.pass(WAIT_MAX_MS - 20);
    expect([leaves.isRefused, stays.isRefused]).toEqual([true, false]);
    await scene.pass(20);
    expect(stays.isRefused).toBe(true);
    expect(scene.metric("gyre_admission_abandoned_total")).toMatchObject({ default: 1 });
    expect(scene.metric("gyre_admission_refused_total")).toMatchObject({ default: 1 });
  });

  test("that is too long loses the oldest of the loud tenant", async () => {
    const scene = new Scene({ isBacklogged: () => true });
    const quiet = scene.add({ namespace: "quiet" });
    const loud = scene.addMany(ADMISSION_WAITING_MAX / 2 + 1);
    await scene.turn();
    expect([quiet, ...loud].filter(({ isRefused }) => isRefused)).toEqual([loud[0] as Job]);
  });

  test("is refused when the node stops", async () => {
    const { scene } = await narrow();
    const jobs = [scene.add(), scene.add({ isContinuation: true })];
    scene.admission.clear();
    await scene.turn();
    expect(jobs.map(({ isRefused }) => isRefused)).toEqual([true, true]);
  });
});

describe("tenants", () => {
  test.each([{ namespace: "locks" }, { tokenId: "holder" }])(
    "that hold little start at once beside a loud one: %j",
    async (quiet) => {
      const scene = new Scene();
      scene.addMany(1_000);
      await scene.turn();
      expect(scene.add(quiet).ticket).not.toBeNull();
    },
  );

  test("share by cost: first the namespaces, and then the tokens of each", async () => {
    const scene = new Scene();
    const groups = [
      scene.addMany(500, { namespace: "a", cost: 8 }),
      ...["x", "y"].map((tokenId) => scene.addMany(2_000, { namespace: "b", tokenId })),
    ];
    await scene.turn();
    scene.endAll();
    await scene.turn();
    const held = groups.map((jobs) => scene.running.filter((job) => jobs.includes(job)).length);
    expect(held).toEqual([8, 32, 32]);
  });

  test("take turns if there are more of them than fit", async () => {
    const { scene, next } = await narrow();
    for (const namespace of "aabbcc") scene.add({ namespace, cost: 2 });
    let order = "";
    for (let n = 0; n < 6; n++) order += (await next())?.demand.namespace;
    expect(order).toBe("abcabc");
  });

  test("with work above any share are not passed for ever by small work", async () => {
    const scene = new Scene();
    const small = (n: number) => scene.add({ workClass: "scan", namespace: `app-${n}`, cost: 15 });
    const jobs = Array.from({ length: 24 }, (_, n) => small(n));
    await scene.turn();
    const page = scene.add({ workClass: "scan", namespace: "catalog", cost: 143 });
    // Each ends once, and sends its next request at once.
    for (const [n, job] of jobs.entries()) {
      scene.end(job);
      small(n);
      await scene.turn();
    }
    expect(page.ticket).not.toBeNull();
  });

  test("get one share for all namespaces that do not exist", () => {
    const scene = new Scene({ hasNamespace: () => false });
    for (let n = 0; n < 3 * LIMIT; n++) scene.add({ namespace: `made-up-${n}` });
    expect(scene.running).toHaveLength(LIMIT);
  });

  test("keep their queue when idle ones are forgotten", async () => {
    const scene = new Scene({ limitUnits: () => 1 });
    const [, waiting] = scene.addMany(2) as [Job, Job];
    for (let n = 0; n < 5_000; n++) {
      scene.add({ workClass: "read", tokenId: `token-${n}` });
      if (n % 100 === 0) await scene.turn();
    }
    const later = scene.add();
    scene.endAll();
    await scene.turn();
    scene.endAll();
    await scene.turn();
    expect(later.ticket?.tenant).toBe(waiting.ticket?.tenant as never);
    expect(later.ticket).not.toBeNull();
  });

  test("have a bounded number of labels", async () => {
    const scene = new Scene({ isBacklogged: () => true });
    for (let n = 0; n < NAMESPACE_LABELS_MAX + 7; n++) scene.add({ namespace: `n${n}` });
    await scene.pass(WAIT_MAX_MS);
    const refused = scene.metric("gyre_admission_refused_total");
    expect(Object.keys(refused)).toHaveLength(NAMESPACE_LABELS_MAX + 1);
    expect(refused).toMatchObject({ n0: 1, "(other)": 7 });
  });
});

const STEP = fc.record({
  count: fc.integer({ min: 0, max: 12 }),
  demand: fc.record({
    namespace: fc.constantFrom("a", "b", "c"),
    tokenId: fc.constantFrom(null, "t"),
    cost: fc.constantFrom(0.25, 1, 3, 20),
    isContinuation: fc.boolean(),
  }),
  ends: fc.nat(8),
  leaves: fc.nat(100),
  passMs: fc.constantFrom(0, 0, 20, 120, 1_000),
});

test("in any history each job is decided once and in time, within the bound, and nothing leaks", async () => {
  const units = 8;
  const property = fc.property(fc.array(STEP, { maxLength: 25 }), async (steps) => {
    const scene = new Scene({ limitUnits: () => units });
    const jobs: Job[] = [];
    for (const { count, demand, ends, leaves, passMs } of steps) {
      jobs.push(...scene.addMany(count, demand));
      const leaver = jobs[leaves % jobs.length];
      if (leaver?.ticket === null) leaver.isGone = true;
      for (const job of scene.running.slice(0, ends)) scene.end(job);
      await scene.turn();
      await scene.pass(passMs);
      const held = scene.running.filter(({ ticket }) => ticket?.isHeld);
      expect(held.reduce((sum, job) => sum + job.demand.cost, 0)).toBeLessThan(3 * units + 20);
      // No space stays unused while a job waits.
      if (jobs.some((job) => job.ticket === null && !job.isRefused)) expect(held).not.toEqual([]);
    }
    await scene.pass(WAIT_MAX_MS);
    for (const { ticket, isRefused, isGone, waitedMs } of jobs) {
      expect(ticket === null).toBe(isRefused);
      if (isGone) expect(ticket).toBeNull();
      else expect(waitedMs >= WAIT_MAX_MS).toBe(isRefused);
    }
    scene.endAll();
    await scene.turn();
    expect(started(scene.addMany(2 * units))).toHaveLength(units);
  });
  await fc.assert(property, { numRuns: 40 });
});
