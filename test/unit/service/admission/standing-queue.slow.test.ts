/** A queue that stands for seconds, at a node that ends as much work as its limit in each turn. */
import { describe, expect, test } from "bun:test";
import { ADMISSION_LIMIT_UNITS as LIMIT } from "../../../../src/core/base/limits.ts";
import { type Job, Scene } from "../../../support/admission.ts";

const TURN_MS = 20;
const PATIENT = Number.POSITIVE_INFINITY;

interface Waiting {
  readonly job: Job;
  readonly leavesAtMs: number;
  readonly sendsAgain: boolean;
}

class Clients {
  isStalled = false;
  readonly scene = new Scene({ isBacklogged: () => this.isStalled });
  #waiting: Waiting[] = [];
  #nowMs = 0;

  send(count: number, timeoutMs: number, sendsAgain = false): Job[] {
    const jobs = this.scene.addMany(count);
    const leavesAtMs = this.#nowMs + timeoutMs;
    for (const job of jobs) this.#waiting.push({ job, leavesAtMs, sendsAgain });
    return jobs;
  }

  /** Counts how the requests that were decided in this time ended. */
  async run(ms: number, eachTurn?: () => void) {
    const ended = { started: 0, refused: 0, abandoned: 0 };
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs; this.#nowMs += TURN_MS) {
      this.scene.endAll();
      await this.scene.pass(TURN_MS);
      for (const waiting of this.#waiting.splice(0)) {
        const { job, leavesAtMs, sendsAgain } = waiting;
        if (job.ticket === null && !job.isRefused) {
          job.isGone = this.#nowMs >= leavesAtMs;
          this.#waiting.push(waiting);
          continue;
        }
        if (job.isGone) ended.abandoned++;
        else ended[job.isRefused ? "refused" : "started"]++;
        if (sendsAgain) this.send(1, PATIENT, true);
      }
      eachTurn?.();
    }
    return ended;
  }

  /** Sends `times` the node's capacity. */
  flood(ms: number, times: number, timeoutMs: number) {
    return this.run(ms, () => this.send(times * LIMIT, timeoutMs));
  }
}

const refused = (jobs: readonly Job[]): Job[] => jobs.filter(({ isRefused }) => isRefused);

// Regression: one refusal stopped the rescues, which caused the next refusal, for as long as the clients stayed.
test("clients in a closed loop that were all served before a flood are all served after it", async () => {
  const clients = new Clients();
  clients.send(500, PATIENT, true);
  expect((await clients.run(4_000)).refused).toBe(0);
  expect((await clients.flood(4_000, 2, PATIENT)).refused).toBeGreaterThan(0);
  await clients.run(4_000);
  expect((await clients.run(8_000)).refused).toBe(0);
});

test.each([2, 3])(
  "at %d times the capacity, clients that wait a second are refused before they give up",
  async (times) => {
    const clients = new Clients();
    await clients.flood(1_500, times, 1_000);
    const { started, refused, abandoned } = await clients.flood(6_000, times, 1_000);
    expect(started).toBeGreaterThanOrEqual((LIMIT * 6_000) / TURN_MS);
    expect(abandoned).toBeLessThan(refused / 20);
  },
);

describe("in a flood of clients that have begun to give up", () => {
  async function flooded(): Promise<Clients> {
    const clients = new Clients();
    await clients.flood(1_300, 3, 1_000);
    return clients;
  }
  /** What the node starts in 200 ms. */
  const WAVE = 10 * LIMIT;

  test("most of the excess is refused without queueing, and the node stays busy", async () => {
    const clients = await flooded();
    let atOnce = 0;
    const { started } = await clients.run(1_000, () => {
      atOnce += refused(clients.send(3 * LIMIT, 1_000)).length;
    });
    expect(started).toBeGreaterThanOrEqual(5 * WAVE);
    expect(atOnce).toBeGreaterThan(1.5 * started);
  });

  test("the queue takes enough for the gaps between waves", async () => {
    const clients = await flooded();
    // The backlog of the first second ends here.
    await clients.run(200);
    clients.send(3 * WAVE, 1_000);
    await clients.run(200);
    for (let wave = 0; wave < 4; wave++) {
      clients.send(3 * WAVE, 1_000);
      expect((await clients.run(200)).started).toBeGreaterThanOrEqual(WAVE);
    }
  });

  test("what a long turn has queued starts at its end", async () => {
    const clients = await flooded();
    clients.isStalled = true;
    clients.scene.admission.clear();
    clients.send(LIMIT, 1_000);
    await clients.run(200);
    clients.isStalled = false;
    expect((await clients.run(TURN_MS)).started).toBe(LIMIT);
  });

  test("other tenants, other kinds of work and the items of a running batch still queue", async () => {
    const { scene } = await flooded();
    const others: Partial<Job["demand"]>[] = [
      { namespace: "quiet" },
      { tokenId: "quiet" },
      { workClass: "read" },
      { isContinuation: true },
    ];
    expect(refused(scene.addMany(WAVE))).not.toHaveLength(0);
    for (const other of others) expect(refused(scene.addMany(2 * WAVE, other))).toHaveLength(0);
  });

  // Regression: a long turn on Bun emptied the queue, and the node forgot the flood when it was worst.
  test.each([
    [0, true],
    [200, false],
  ])("after the queue has been empty for %d ms, refusals go on: %j", async (emptyMs, goOn) => {
    const { scene } = await flooded();
    scene.admission.clear();
    await scene.pass(emptyMs);
    expect(refused(scene.addMany(2 * WAVE)).length > 0).toBe(goOn);
  });

  test.each([
    [1, true],
    [2, false],
  ])("after %d periods without arrivals, refusals go on: %j", async (periods, goOn) => {
    const clients = await flooded();
    clients.isStalled = true;
    clients.scene.admission.clear();
    for (let period = 0; period <= periods; period++) {
      clients.send(1, PATIENT);
      await clients.scene.pass(200, 200);
    }
    expect(refused(clients.send(2 * WAVE, PATIENT)).length > 0).toBe(goOn);
  });
});

describe("a burst beside light load is served whole", () => {
  async function refusedOf(clients: Clients, burst: readonly Job[]): Promise<number> {
    await clients.run(4_000, () => clients.send(1, PATIENT));
    return refused(burst).length;
  }

  test("right after a flood of impatient clients", async () => {
    const clients = new Clients();
    await clients.flood(1_500, 2, 1_000);
    await clients.run(400);
    expect(await refusedOf(clients, clients.send(8_000, PATIENT))).toBe(0);
  });

  test("after calls that were all aborted during a stall", async () => {
    const clients = new Clients();
    clients.isStalled = true;
    clients.send(200, 300);
    await clients.run(360);
    clients.isStalled = false;
    const burst: Job[] = [];
    await clients.run(400, () => burst.push(...clients.send(400, PATIENT)));
    expect(await refusedOf(clients, burst)).toBe(0);
  });

  test("if its first calls are hedged after a second", async () => {
    const clients = new Clients();
    clients.send(1_200, 1_000);
    expect(await refusedOf(clients, clients.send(12_000, PATIENT))).toBe(0);
  });

  test("if it lasts longer than a request may wait, and rescues are enough", async () => {
    const clients = new Clients();
    const burst: Job[] = [];
    await clients.run(4_000, () => burst.push(...clients.send(1.375 * LIMIT, PATIENT)));
    expect(await refusedOf(clients, burst)).toBe(0);
  });
});

test("patient clients get their whole time again soon after the impatient ones have gone", async () => {
  const clients = new Clients();
  await clients.flood(1_500, 2, 1_000);
  await clients.flood(2_000, 2, PATIENT);
  expect((await clients.flood(2_000, 2, PATIENT)).refused).toBe(0);
});

test("patient clients keep their time among impatient ones", async () => {
  const clients = new Clients();
  const patient: Job[] = [];
  await clients.run(6_000, () => {
    for (let group = 0; group < 8; group++) {
      clients.send(LIMIT / 4 - 1, 1_000);
      patient.push(...clients.send(1, PATIENT));
    }
  });
  expect(refused(patient).filter(({ waitedMs }) => waitedMs < 3_500)).toEqual([]);
});

test("a queue that stands but does not grow is no flood", async () => {
  const clients = new Clients();
  clients.send(1_000, 1_000);
  clients.send(1_000, PATIENT, true);
  const { refused, abandoned } = await clients.run(4_000);
  expect([refused, abandoned > 64]).toEqual([0, true]);
});

test("requests that are cancelled early shorten nobody's time", async () => {
  const clients = new Clients();
  await clients.flood(1_000, 2, 120);
  expect((await clients.flood(2_000, 2, PATIENT)).refused).toBe(0);
});

test("dropping abandoned requests keeps up with turns that read thousands of requests", async () => {
  const scene = new Scene({ isBacklogged: () => true });
  const first = scene.addMany(2_000);
  await scene.turn();
  for (const job of first) job.isGone = true;
  scene.addMany(2_000);
  await scene.turn();
  expect(refused(first)).toHaveLength(2_000);
});

// Regression: clients that sent again at once enlarged each turn's refusals, and quiet tenants waited for those turns.
test("requests that expire together are refused over many turns, however many arrive", async () => {
  const scene = new Scene({ isBacklogged: () => true });
  const first = scene.addMany(2_000);
  await scene.pass(3_500);
  scene.addMany(2_000);
  await scene.turn();
  expect(refused(first)).toHaveLength(2 * 256);
});
