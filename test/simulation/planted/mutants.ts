/** npm run campaign -- sim-mutants: exit code 1 unless every planted bug is caught. */
import { readCommandLine } from "../../support/command-line.ts";
import { type MutantVerdict, runMutants } from "./mutant-runs.ts";
import { MUTATIONS } from "./mutations.ts";

const values = await readCommandLine({
  name: "npm run campaign -- sim-mutants",
  description:
    "Plants one bug at a time, and reports how many seeds the simulator needs to catch it",
  options: {
    seeds: { type: "count", default: 1000, description: "The most seeds to try for each bug" },
    jobs: { type: "count", default: 2, description: "Child processes" },
    only: { type: "text", hint: "TEXT", default: "", description: "Bugs with this in their name" },
    every: { type: "count", default: 1, description: "Only every Nth bug, to split a run" },
    first: { type: "count", default: 1, description: "The number of the bug to begin with" },
    list: { type: "flag", description: "Only print a table of the bugs and their rules" },
  },
});
const chosen = MUTATIONS.filter((mutation) => mutation.name.includes(values.only))
  .slice(values.first - 1)
  .filter((_, index) => index % values.every === 0);

function list(): void {
  console.log("| rule | planted bug | schedule or profile | checker |\n|---|---|---|---|");
  for (const {
    rule = "",
    name,
    schedule,
    founding,
    checkpoint,
    profile = "full",
    checker = "",
  } of chosen)
    console.log(
      `| ${rule} | ${name} | ${schedule ?? founding ?? checkpoint ?? profile} | ${checker} |`,
    );
}

async function plant(): Promise<void> {
  const verdicts: MutantVerdict[] = [];
  await runMutants(chosen, values.seeds, values.jobs, (verdict) => {
    verdicts.push(verdict);
    const { mutation, seeds, checker, text } = verdict;
    const world = mutation.schedule ?? mutation.founding ?? mutation.checkpoint ?? "seed";
    const where = world === "seed" || seeds !== 1 ? `${world} ${seeds}` : world;
    const found = seeds === null ? "NOT CAUGHT" : `${where.padEnd(23)} ${checker}`;
    process.stdout.write(`${mutation.name.padEnd(74)} ${found}\n    ${text}\n`);
  });
  const missed = verdicts.filter((verdict) => verdict.seeds === null).length;
  process.stdout.write(`${verdicts.length - missed} caught, ${missed} not caught\n`);
  process.exitCode = missed === 0 && verdicts.length > 0 ? 0 : 1;
}

if (values.list) list();
else await plant();
