// `npm run bench -- NAME [FLAGS]` and `npm run campaign -- NAME [FLAGS]`: installs missing packages, and runs a program
// of commands.mjs on the pinned Node. Without a name it lists the names.
import { delimiter } from "node:path";
import { generate } from "../build/generate.mjs";
import { ensureInstalled } from "../packages/ensure.mjs";
import { BENCHMARKS, CAMPAIGNS } from "./commands.mjs";

const EXIT_USAGE = 2;

const [script, name, ...flags] = process.argv.slice(2);
const [noun, commands] = script === "bench" ? ["benchmark", BENCHMARKS] : ["campaign", CAMPAIGNS];
const chosen = name !== undefined && Object.hasOwn(commands, name) ? commands[name] : undefined;

if (name === undefined || name === "--help" || name === "-h") {
  process.stdout.write(usage());
} else if (chosen === undefined) {
  const problem = name.startsWith("-")
    ? `the name of a ${noun} must come before ${name}`
    : `there is no ${noun} ${JSON.stringify(name)}`;
  process.stderr.write(`npm run ${script}: ${problem}\n\n${usage()}`);
  process.exitCode = EXIT_USAGE;
} else {
  const { root, bin, node } = await ensureInstalled();
  // Not the environment of ensureInstalled: its compile cache would make nodes start faster than they do for users.
  const env = { ...process.env, PATH: `${bin}${delimiter}${process.env["PATH"] ?? ""}` };
  process.chdir(root);
  generate();
  process.execve?.(node, [node, ...chosen.command.slice(1), ...flags], env);
}

function usage() {
  const width = Math.max(...Object.keys(commands).map((each) => each.length));
  const rows = Object.entries(commands).map(
    ([each, { what }]) => `  ${each.padEnd(width)}  ${what}\n`,
  );
  return `Usage: npm run ${script} -- NAME [FLAGS]\n\n${rows.join("")}`;
}
