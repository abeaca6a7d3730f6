/** `npm run campaign -- fuzz` (docs/development/testing.md, "Fuzzing"). */
import process from "node:process";
import { inspect } from "node:util";
import { readCommandLine } from "../../support/command-line.ts";
import { PLANTED_BUGS } from "./planted-bugs.ts";
import { type Message, supervise } from "./supervise.ts";
import { TARGETS, type TargetName } from "./targets.ts";

const NAMES = Object.keys(TARGETS) as TargetName[];
const { only, seed, count, planted } = await readCommandLine({
  name: "npm run campaign -- fuzz",
  description: "Feeds seeded mutations of valid input to the parsers",
  options: {
    only: { type: "choices", of: NAMES, default: NAMES.join(), description: "Targets" },
    seed: { type: "count", default: 1, description: "The first seed; each input has its own" },
    count: {
      type: "count",
      default: 1_000_000,
      description: "Inputs per target; 1 also prints the input and stack traces",
    },
    planted: { type: "flag", description: "Plant bugs one at a time: each must be found" },
  },
});
if (seed + count > 2 ** 32) {
  process.stderr.write(`npm run campaign -- fuzz: cannot use seeds beyond ${2 ** 32 - 1}\n`);
  process.exit(2);
}

const totals = { passed: 0, failed: 0 };
const print = (line: string): void => void process.stdout.write(`${line}\n`);
let cpu = process.cpuUsage();

function record(isPassed: boolean, target: TargetName, text: string): void {
  totals[isPassed ? "passed" : "failed"]++;
  print(`${isPassed ? "ok  " : "FAIL"} ${target.padEnd(21)} ${text}`);
}

function report(message: Message): void {
  if ("input" in message) {
    print(`input, one character per byte: ${inspect(message.input, { maxStringLength: null })}`);
    return;
  }
  const { target, accepted, finding } = message;
  const seconds = (process.cpuUsage(cpu).user / 1e6).toFixed(1);
  cpu = process.cpuUsage();
  if (finding === undefined) {
    const percent = ((100 * accepted) / count).toFixed(1);
    record(true, target, `${count} inputs, ${percent} % accepted, ${seconds} s of CPU`);
  } else {
    record(false, target, finding.reason);
    print(
      `replay: npm run campaign -- fuzz --only ${target} --seed ${finding.seed || 1} --count 1`,
    );
  }
}

if (planted) {
  for (const bug of PLANTED_BUGS.filter(({ target }) => only.includes(target))) {
    await supervise({ targets: [bug.target], seed, count, bug }, (message) => {
      if ("input" in message) return;
      const { seed: found = 0, reason = "not found" } = message.finding ?? {};
      const isFound = found > 0 && bug.symptom.test(reason);
      record(isFound, bug.target, `${bug.name}: ${isFound ? `found by seed ${found}` : reason}`);
    });
  }
} else await supervise({ targets: only, seed, count }, report);
print(`${totals.passed} passed, ${totals.failed} failed`);
process.exitCode = totals.failed === 0 ? 0 : 1;
