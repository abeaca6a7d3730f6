import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  beginBlockingCall,
  endBlockingCall,
  observeProgress,
  ownBlockingCalls,
} from "../../../runtimes/system/blocking-calls.ts";
import { startChild } from "../../support/child.ts";
import { until } from "../../support/harness/requests.ts";

/** Less than the test's timeout, so that a failure names its step, and the child is ended. */
const STEP_MS = 40_000;

test("only one announced call that goes on working counts as progress", () => {
  let work = 0;
  const hasProgressed = observeProgress(ownBlockingCalls(), () => work);
  const after = (step: () => void, done: number): boolean => {
    step();
    work += done;
    return hasProgressed();
  };
  const nothing = (): void => undefined;
  expect({
    unannounced: [after(nothing, 1), after(nothing, 1)],
    loopOfCalls: [after(beginBlockingCall, 1), after(beginBlockingCall, 1)],
    working: after(nothing, 1),
    hung: after(nothing, 0),
    workingAgain: after(nothing, 1),
    ended: after(endBlockingCall, 1),
  }).toEqual({
    unannounced: [false, false],
    loopOfCalls: [false, false],
    working: true,
    hung: false,
    workingAgain: true,
    ended: false,
  });
});

test("a node in a long statement reports progress, and is alive but not ready", async () => {
  const directory = mkdtempSync(join(tmpdir(), "gyre-blocked-"));
  const script = join(import.meta.dirname, "blocking-calls-child.ts");
  const child = startChild(script, [join(directory, "long.db")]);
  try {
    // Creating the table may have been slow enough for a report before the URL.
    const urlAt = () => child.unread.findIndex((line) => line.startsWith("http"));
    const url = await until("the URL", () => child.unread[urlAt()], STEP_MS);
    const report = await until("a report", () => child.unread[urlAt() + 1], STEP_MS);
    expect(JSON.parse(report)).toEqual({ kind: "working" });
    const says = (path: string, text: string) => async () => {
      const response = await fetch(url + path, { signal: AbortSignal.timeout(STEP_MS) });
      return (await response.text()).includes(text) || undefined;
    };
    await until("the silence", says("/readyz", "unresponsive"), STEP_MS);
    await until("liveness", says("/livez", "ok\n"), STEP_MS);
  } finally {
    child.process.kill("SIGKILL");
    await child.ended;
    rmSync(directory, { recursive: true });
  }
});
