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
    let url = await child.line();
    // Creating the table may have been slow enough for a report.
    while (!url.startsWith("http")) url = await child.line();
    expect(JSON.parse(await child.line())).toEqual({ kind: "working" });
    const textOf = async (path: string) => (await fetch(url + path)).text();
    await until("the silence", async () => (await textOf("/readyz")).match("unresponsive")?.[0]);
    await until("liveness", async () => (await textOf("/livez")) === "ok\n" || undefined);
  } finally {
    child.process.kill("SIGKILL");
    await child.ended;
    rmSync(directory, { recursive: true });
  }
});
