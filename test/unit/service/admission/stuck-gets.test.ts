import { expect, test } from "bun:test";
import {
  ADMISSION_STUCK_UNITS_MAX,
  ADMISSION_LIMIT_UNITS as LIMIT,
} from "../../../../src/core/base/limits.ts";
import { type Job, Scene } from "../../../support/admission.ts";

const HOT = { workClass: "read", readKey: "hot" } as const;

async function withStuckKey(): Promise<Scene> {
  const scene = new Scene();
  scene.addMany(LIMIT + 1, HOT);
  await scene.pass(260);
  return scene;
}

test.each([1, 20])(
  "2,000 gets a second of %d waiting keys are bounded, and delay no other key",
  async (keys) => {
    const scene = new Scene();
    const ticks: Job[][] = [];
    // Each tick is 20 ms, and the gets time out after 5 s.
    for (let tick = 0; tick < 600; tick++) {
      for (const job of ticks[tick - 250] ?? []) if (!job.isRefused) scene.end(job);
      ticks.push(
        Array.from({ length: 40 }, (_, n) => scene.add({ ...HOT, readKey: `hot${n % keys}` })),
      );
      await scene.pass(20);
      if (tick < 20) continue;
      const old = scene.add({ ...HOT, readKey: "old" });
      expect(old.ticket).not.toBeNull();
      scene.end(old);
      expect(scene.running.length).toBeLessThanOrEqual(ADMISSION_STUCK_UNITS_MAX);
    }
  },
);

test("gets of a key count again once its old gets have ended", async () => {
  const scene = await withStuckKey();
  for (const job of scene.running.slice(0, LIMIT)) scene.end(job);
  scene.addMany(3 * LIMIT, HOT);
  await scene.turns(5);
  expect(scene.running).toHaveLength(LIMIT + 1);
});

test("gets of the same key in another namespace count", async () => {
  const scene = await withStuckKey();
  const jobs = scene.addMany(3 * LIMIT, { ...HOT, namespace: "other" });
  await scene.turns(5);
  expect(jobs.filter(({ ticket }) => ticket !== null)).toHaveLength(LIMIT);
});
