import { expect, test } from "bun:test";
import { TimeSlice } from "../../../src/service/time-slice.ts";
import { createHttpWorld } from "../../support/http-world.ts";

test("long work yields to the event loop, also when several tasks share one time slice", async () => {
  const { env, advance } = await createHttpWorld();
  let turns = 0;
  const endOfTurn = (act: () => void) =>
    void setImmediate(() => {
      turns++;
      act();
    });
  const timeSlice = new TimeSlice({ ...env.clock, endOfTurn });
  expect(timeSlice.shouldPause).toBe(false);
  advance(6);
  expect(timeSlice.shouldPause).toBe(true);
  const log: string[] = [];
  const work = async (name: string, ms: number) => {
    while (timeSlice.shouldPause) await timeSlice.pause();
    log.push(`${name} in turn ${turns}`);
    advance(ms);
  };
  await Promise.all([work("a", 1), work("b", 6), work("c", 0)]);
  expect(log).toEqual(["a in turn 1", "b in turn 1", "c in turn 2"]);
});
