/** The bookkeeping of `npm run test:release`, with fake commands. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { exitCodeOf } from "../../support/goals.ts";
import { NEMESES } from "../chaos/nemeses.ts";
import { lackOf } from "./needs.ts";
import { Progress } from "./progress.ts";
import { clockMinutesOf, recordedMinutesOf, runSteps } from "./schedule.ts";
import type { Run, Step } from "./step.ts";
import { stepsOf } from "./steps.ts";
import { commitsSection, failuresSection, rowOf } from "./table.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const { BENCHMARKS, CAMPAIGNS } = await import(join(ROOT, "scripts/check/commands.mjs"));
const text = (path: string): string => readFileSync(join(ROOT, path), "utf8");
const directory = mkdtempSync(join(tmpdir(), "gyre-evidence-"));
afterAll(() => rmSync(directory, { recursive: true }));
let files = 0;
const newFile = (): string => join(directory, `${files++}.jsonl`);
const progressIn = (file: string, version = "first", machine = "small"): Progress =>
  new Progress(file, { version, machine });

function stepOf(names: readonly string[], more: Partial<Step> = {}): Step {
  return {
    name: "kills",
    what: "kills",
    minutes: 1,
    needs: [],
    runs: names.map((name) => ({ name, command: [name] })),
    figures: [{ unit: "kills", pattern: /(\d+) kills/g, goal: 1_000 }],
    ...more,
  };
}

/** Runs the step as a new process would. `ends` has the exit code and the output of the runs that are not usual. */
async function attempt(
  file: string,
  step: Step,
  ends: Record<string, [number, string]> = {},
  again = false,
  commit = "c1",
) {
  const ran: string[] = [];
  await runSteps([step], again, {
    progress: progressIn(file),
    commit,
    execute: (_, { name }) => {
      ran.push(name);
      const [status, output] = ends[name] ?? [0, "1 kills so far\n600 kills"];
      return Promise.resolve({ status, output, seconds: 30 });
    },
  });
  return { ran, ...rowOf(step, progressIn(file), []) };
}

describe("the release checks", () => {
  const step = stepOf(["a", "b"]);

  test("go on after a failure, resume with it, and keep it on record", async () => {
    const file = newFile();
    const first = await attempt(file, step, { a: [1, "5 kills"] });
    expect(first).toMatchObject({ ran: ["a", "b"], isPassed: false });
    expect(first.text).toContain("**failed**: a exited with 1");
    progressIn(file).addCause(step, "A bug");
    expect(await attempt(file, step)).toEqual({
      ran: ["a"],
      isPassed: true,
      text: "| `kills` | kills | 2 of 2 | 1,200 kills | 1.0 | `c1` | passed; earlier attempts that failed: 1 |",
    });
    expect((await attempt(file, step)).ran).toEqual([]);
    expect(await attempt(file, step, { b: [1, ""] }, true)).toMatchObject({
      ran: ["a", "b"],
      isPassed: false,
    });
  });

  test("resume on another machine, and start again with a new version", async () => {
    const file = newFile();
    const [a, b] = step.runs as [Run, Run];
    const passed = { fault: null, seconds: 1, figures: {} };
    progressIn(file).add(step, a, passed, "c1");
    const elsewhere = progressIn(file, "first", "large");
    elsewhere.add(step, b, passed, "c1");
    expect(step.runs.map((run) => elsewhere.hasPassed(run))).toEqual([true, true]);
    expect(elsewhere.machines()).toEqual(["small", "large"]);
    const changed = progressIn(file, "second");
    expect(changed.hasPassed(a)).toBe(false);
    changed.add(step, b, passed, "c1");
    expect((await attempt(file, step)).ran).toEqual(["a", "b"]);
  });

  test("repeat only the failed run after a fix, and name the commit of each result", async () => {
    const file = newFile();
    await attempt(file, step, { a: [1, ""] });
    const { ran, text } = await attempt(file, step, {}, false, "c2");
    expect(ran).toEqual(["a"]);
    expect(text).toContain("| 1 on `c2`, 1 on `c1` |");
  });

  test("pass a step that has failed only once each failure has a cause", async () => {
    const file = newFile();
    const progress = progressIn(file);
    await attempt(file, step, { a: [1, ""] });
    progress.addCause(stepOf([], { name: "other" }), "Of another step");
    expect((await attempt(file, step)).text).toContain("a failure has no recorded cause");
    progress.addCause(step, "A lost *write*,\nfixed");
    expect(rowOf(step, progress, []).isPassed).toBe(true);
    await attempt(file, step, { b: [2, ""] }, true, "c2");
    expect((await attempt(file, step)).isPassed).toBe(false);
    expect(failuresSection([step], progress).split("\n").slice(2, -1)).toEqual([
      "- `kills`, a, on `c1`: exited with 1. A lost \\*write\\*, fixed",
      "- `kills`, b, on `c2`: exited with 2. **No cause is recorded.**",
    ]);
  });

  test("need a cause for a missed goal too", async () => {
    const file = newFile();
    const { text } = await attempt(file, step, { a: [0, "399 kills"] });
    expect(text).toContain("**failed**: b ended the step with fewer than 1,000 kills");
    const again = await attempt(file, step, { b: [0, "700 kills"] });
    expect(again).toMatchObject({ ran: ["b"], isPassed: false });
  });

  test("keep a failure on record after its command has changed", async () => {
    const file = newFile();
    await attempt(file, step, { a: [1, ""] });
    const runs = step.runs.map((run): Run => ({ ...run, command: [run.name, "--fewer"] }));
    const changed = { ...step, runs };
    expect(await attempt(file, changed)).toMatchObject({ ran: ["a", "b"], isPassed: false });
    expect(failuresSection([changed], progressIn(file))).toContain("`kills`, a, on `c1`");
  });

  test("fail a step that misses its goal once a run is removed", async () => {
    const file = newFile();
    expect((await attempt(file, step)).isPassed).toBe(true);
    const { isPassed, text } = await attempt(file, stepOf(["a"]));
    expect(isPassed).toBe(false);
    expect(text).toContain("fewer than 1,000 kills");
  });

  test("keep their results if the same candidate is named again", async () => {
    const file = newFile();
    progressIn(file).setCandidate("c1");
    await attempt(file, step);
    progressIn(file).setCandidate("c1");
    expect((await attempt(file, step)).ran).toEqual([]);
  });

  test("start again with a new candidate, but keep the failures of the old one", async () => {
    const file = newFile();
    const progress = progressIn(file);
    progress.setCandidate("c1");
    await attempt(file, step, { a: [1, ""] });
    progress.setCandidate("c2");
    expect(progress.candidate()).toBe("c2");
    expect(await attempt(file, step)).toMatchObject({ ran: ["a", "b"], isPassed: false });
  });

  test("list the commits since the candidate, with their subjects as text", () => {
    const commits = [{ hash: "0123456789", subject: "Escape <b> in `keys`" }];
    expect(commitsSection(commits)).toContain("- `01234567` Escape \\<b\\> in \\`keys\\`\n");
    expect(commitsSection([])).toContain("None.");
  });

  test.each(["399 kills", "skipped"])("fail if a run exits with 0 after %s", async (output) => {
    expect((await attempt(newFile(), step, { a: [0, output] })).isPassed).toBe(false);
  });

  test("fail a step that lacks a program, and pass none that has not run", () => {
    expect([lackOf("sh"), lackOf("no-such-program")]).toEqual([null, "no-such-program"]);
    const progress = progressIn(newFile());
    expect(rowOf(step, progress, ["helm"]).text).toContain("**failed**: needs helm");
    expect(rowOf(stepOf(["a"], { figures: [] }), progress, []).isPassed).toBe(false);
  });

  test("overlap only the runs that share the machine, two at a time", async () => {
    const running = new Map<number, string>();
    const seen: string[] = [];
    await runSteps([stepOf(["x", "y"]), stepOf(["a", "b", "c"], { sharesMachine: true })], false, {
      progress: progressIn(newFile()),
      commit: "c1",
      execute: async (_, { name }, slot) => {
        running.set(slot, name);
        seen.push([...running.values()].sort().join(""));
        await Promise.resolve();
        running.delete(slot);
        return { status: 0, output: "", seconds: 0 };
      },
    });
    expect(seen.slice(0, 2)).toEqual(["a", "ab"]);
    expect(seen.slice(3)).toEqual(["x", "y"]);
  });

  test("estimate half of the time for the runs that go in pairs", () => {
    const runs = stepOf(["a", "b"]).runs.map((run) => ({ ...run, isAlone: run.name === "b" }));
    const sharing = stepOf([], { minutes: 8, sharesMachine: true, runs });
    expect(clockMinutesOf([stepOf(["x", "y"], { minutes: 10 }), sharing])).toBe(10 + 2 + 4);
  });

  test("add up the time of each run's last attempt, and half of it for a pair", async () => {
    const file = newFile();
    const alone = stepOf(["x", "y"]);
    const sharing = stepOf(["a", "b"], { sharesMachine: true });
    await attempt(file, alone, { x: [1, ""] });
    await attempt(file, alone);
    await attempt(file, sharing);
    // Each attempt takes half a minute.
    expect(recordedMinutesOf([alone, sharing, stepOf(["never"])], progressIn(file))).toBe(1.5);
  });

  test("leave a run that has failed, or that needs the machine, until the others have ended", async () => {
    const file = newFile();
    await attempt(file, stepOf(["a"]), { a: [1, ""] });
    const { runs } = stepOf(["a", "b", "c"]);
    const sharing = stepOf([], {
      sharesMachine: true,
      runs: runs.map((run) => ({ ...run, isAlone: run.name === "b" })),
    });
    expect((await attempt(file, sharing)).ran).toEqual(["c", "a", "b"]);
  });
});

describe("the steps of a release", () => {
  const scripts: Record<string, string> = JSON.parse(text("package.json")).scripts;
  /** The file that declares the flags. */
  const entryOf = (script: string, name: string): string => {
    if (name === "conformance") return "test/campaigns/conformance/main.ts";
    const named = { bench: BENCHMARKS, campaign: CAMPAIGNS }[script];
    return (named?.[name].command ?? String(scripts[script]).split(" ")).at(-1);
  };
  const commandsOf = (isSmall: boolean) =>
    stepsOf(isSmall, "").flatMap(({ runs }) => runs.map(({ command }) => command));

  test("each have a command of their own, by which the record knows them", () => {
    const commands = commandsOf(false);
    expect(new Set(commands.map(String)).size).toBe(commands.length);
  });

  test("run every nemesis for a minute on Node", () => {
    const lines = commandsOf(false)
      .map((command) => command.join(" "))
      .join("\n");
    for (const { name } of NEMESES)
      expect(lines).toContain(`--nemesis ${name} --runtime node --seconds 60 `);
  });

  test("pass only flags that the commands declare", () => {
    const unknown = [...commandsOf(false), ...commandsOf(true)]
      .filter(([program]) => program === "npm")
      .flatMap(([, , , script = "", , ...args]) => {
        const [name = ""] = args;
        const shared = name.startsWith("chaos-")
          ? text("test/campaigns/chaos/trial-command.ts")
          : "";
        const crashes = ["kill", "power"].includes(name);
        const programs = crashes ? text("test/campaigns/crash-programs.ts") : "";
        const source = (text(entryOf(script, name)) + shared + programs).replaceAll('"', "");
        return args
          .filter((arg) => arg.startsWith("--") && !source.includes(` ${arg.slice(2)}: {`))
          .map((arg) => `${name} ${arg}`);
      });
    expect(unknown).toEqual([]);
  });
});

test("a missed speed goal fails a run only with --goals, and a fault always", () => {
  expect([false, true].map((goals) => exitCodeOf({ failed: 0, missed: 1 }, goals))).toEqual([0, 1]);
  expect(exitCodeOf({ failed: 1, missed: 0 }, false)).toBe(1);
  expect(exitCodeOf({ failed: 0, missed: 0 }, true)).toBe(0);
});
