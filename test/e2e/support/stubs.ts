/**
 * Stubs for programs that the docs call but tests cannot run, because they need a daemon, another machine or the
 * network, or never exit. A stub records its arguments, and `faultsOf` checks them.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parse } from "yaml";
import { VERSION } from "../../../src/config/node-config.ts";
import { gyreCommand } from "../../support/harness/dev-cluster.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const PINNED = join(ROOT, "node_modules/.bin");

/** Takes the arguments of one call. Returns a message for each fault. */
type Check = (words: readonly string[]) => readonly string[];

/** By program name: why tests do not run it, and how to check a call instead. */
const NOT_RUN: Readonly<Record<string, { readonly why: string; readonly check: Check }>> = {
  docker: {
    why: "needs Docker's daemon. regions.test.ts runs the nodes of compose.yaml as processes",
    check: (words) => [...servicesOf(words), ...commandInside(words, /^(?:[a-z]{2}-\d)$/)],
  },
  kubectl: {
    why: "needs a Kubernetes cluster. kubernetes.test.ts runs the pods' commands as processes",
    check: (words) => [...objectsOf(words), ...commandInside(words, /^--$/)],
  },
  helm: {
    why: "needs a Kubernetes cluster: `npm run campaign -- helm` installs the chart at an API server",
    check: (words) =>
      words.includes(`gyre-${VERSION}-chart.tgz`) ? [] : ["that is not this version's chart"],
  },
  sha256sum: { why: "needs a release: package.test.ts checks its sums", check: () => [] },
  tar: { why: "needs a release: package.test.ts opens its archives", check: () => [] },
  systemctl: {
    why: "needs systemd as the first process. test/unit/deploy has systemd-analyze read the unit, where there is one",
    check: (words) => {
      if (words[0] === "daemon-reload") return [];
      // These units come with the distribution.
      if (/^(?:nginx|caddy)$/.test(words.at(-1) ?? "")) return [];
      // gyre@01 also uses gyre.service.
      const unit = `deploy/${words.at(-1)?.replace(/@\d\d$/, "")}.service`;
      return existsSync(join(ROOT, unit)) ? [] : [`there is no ${unit}`];
    },
  },
  npm: {
    why: "installs packages, or runs for minutes what CI runs. package.test.ts and start.test.ts try the README's",
    check: scriptsOf,
  },
  node: {
    why: "runs deploy/regions.ts until it is stopped: regions.test.ts does",
    check: ([file = "", ...flags]) => unknownFlags(flags, [join(PINNED, "node"), file]),
  },
  "gyre-until-stopped": {
    why: "`gyre serve` and `gyre dev` run until they are stopped: documented-commands.test.ts starts those of docs/reference/cli.md",
    check: commandOf,
  },
  "gyre-with-a-bucket": {
    why: "needs an S3 server: `npm run campaign -- s3` runs such commands against one",
    check: commandOf,
  },
  "gyre-as-root": {
    why: "`gyre setup` would change this machine: `npm run campaign -- setup` runs it in namespaces",
    check: commandOf,
  },
  groupadd: {
    why: "would change this machine: `npm run campaign -- setup` runs it",
    check: () => [],
  },
  useradd: {
    why: "would change this machine: `npm run campaign -- setup` runs it",
    check: () => [],
  },
  "age-keygen": { why: "may not be installed: `npm run campaign -- s3` runs it", check: () => [] },
  "gyre-with-secrets": {
    why: "the first token would close the cluster that all pages share: tokens.test.ts and proxies.test.ts create some at nodes of their own",
    check: commandOf,
  },
};

/** Writes the stubs into `bin`. They append their arguments to the file `calls`. */
export function installStubs(bin: string, calls: string): void {
  for (const name of Object.keys(NOT_RUN)) {
    const script = `#!/bin/bash\nprintf '%s\\0' ${name} "$@" >> '${calls}'\necho >> '${calls}'\n`;
    writeFileSync(join(bin, name), script, { mode: 0o755 });
  }
}

/** Checks the recorded calls. */
export function faultsOf(calls: string): readonly string[] {
  if (!existsSync(calls)) return [];
  return readFileSync(calls, "utf8")
    .split("\0\n")
    .filter((call) => call !== "")
    .flatMap((call) => {
      const [name = "", ...words] = call.split("\0");
      const files = words.filter((word) => word.startsWith(`${ROOT}/`));
      const missing = files.filter((file) => !existsSync(file)).map((file) => `no file ${file}`);
      const faults = [...missing, ...(NOT_RUN[name]?.check(words) ?? [`no stub ${name}`])];
      return faults.map((fault) => `${name} ${words.join(" ")}: ${fault}`);
    });
}

/** Cached flags by command, or null if the command does not exist. */
const helps = new Map<string, ReadonlySet<string> | null>();

/** The flags that a program's help lists, even if the program rejects `--help` itself. */
function flagsOf(program: readonly string[]): ReadonlySet<string> | null {
  const name = program.join(" ");
  const known = helps.get(name);
  if (known !== undefined) return known;
  const [command = "", ...words] = [...program, "--help"];
  const { status, stdout, stderr } = spawnSync(command, words, { cwd: ROOT, encoding: "utf8" });
  const flags = new Set(`${stdout}${stderr}`.match(/--[a-z][a-z-]*/g));
  const found = status === 0 || flags.size > 1 ? flags : null;
  helps.set(name, found);
  return found;
}

function unknownFlags(words: readonly string[], program: readonly string[]): readonly string[] {
  const wanted = words.filter((word) => /^--./.test(word)).map((word) => word.split("=")[0] ?? "");
  if (wanted.length === 0) return [];
  const known = flagsOf(program);
  return wanted.filter((flag) => known?.has(flag) !== true).map((flag) => `it has no ${flag}`);
}

const isNoFlag = (word: string): boolean => !word.startsWith("-");

/** Checks a call of `gyre`. */
function commandOf([command = "", ...words]: readonly string[]): readonly string[] {
  // In a command group, such as `gyre cluster leave`, the second word is the subcommand.
  const program = [...gyreCommand("node"), command, ...words.slice(0, 1).filter(isNoFlag)];
  return flagsOf(program) === null ? [`there is no ${command}`] : unknownFlags(words, program);
}

/** Checks the command after the container's name. `gyre` is the image's entry point and may be omitted. */
function commandInside(words: readonly string[], name: RegExp): readonly string[] {
  if (!words.includes("exec") && !words.includes("run")) return [];
  const at = words.findIndex((word) => name.test(word));
  const inside = at === -1 ? [] : words.slice(at + 1);
  // A shell may first read the token from its input.
  const command = inside[0] === "sh" ? (inside[2] ?? "").split(" ").slice(1) : inside;
  const own = command[0] === "gyre" ? command.slice(1) : command;
  return own.length === 0 ? [] : commandOf(own);
}

function servicesOf(words: readonly string[]): readonly string[] {
  const compose = readFileSync(join(ROOT, "deploy/compose.yaml"), "utf8");
  const { services } = parse(compose, { merge: true }) as { services: Record<string, unknown> };
  return words
    .filter((word) => /^[a-z]+-\d+$/.test(word) && services[word] === undefined)
    .map((word) => `compose.yaml has no service ${word}`);
}

/** Every object named after the project, and every secret key, must appear in the manifest. */
function objectsOf(words: readonly string[]): readonly string[] {
  const manifest = readFileSync(join(ROOT, "deploy/kubernetes.yaml"), "utf8");
  // The operator chooses the names of the chart's other secrets.
  if (words.some((word) => word.startsWith("--from-literal="))) return [];
  // What follows `--` is a command inside the pod.
  return (words.includes("--") ? words.slice(0, words.indexOf("--")) : words)
    .flatMap(
      (word) =>
        // A pod's volume claim is named `data-` plus the pod's name.
        /^(?:statefulset\/|--from-file=|data-)?([a-z-]*(?:gyre|secret)[a-z-]*)/.exec(word)?.[1] ??
        [],
    )
    .map((name) => name.replace(/-$/, ""))
    .filter((name) => !new RegExp(`\\b${name}\\b`).test(manifest))
    .map((name) => `kubernetes.yaml does not name ${name}`);
}

function scriptsOf([action = "", name = "", ...words]: readonly string[]): readonly string[] {
  if (action === "install") return [];
  const { scripts } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as {
    scripts: Record<string, string>;
  };
  const script = scripts[action === "run" ? name : action];
  if (script === undefined) return ["package.json has no such script"];
  const [program = "", ...rest] = script.split(" ");
  // After `--`, the scripts `bench` and `campaign` take the name of the program whose flags follow.
  const chosen = words.slice(1, 2).filter(isNoFlag);
  return unknownFlags(words, [join(PINNED, program), ...rest, ...chosen]);
}
