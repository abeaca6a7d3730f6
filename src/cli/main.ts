/** The `gyre` program: finds and runs a command, and turns its errors into a message and an exit code. */
import { hideTokens } from "../core/access/access-token.ts";
import { CliError, EXIT, type ExitCode, usageError } from "../program/platform/errors.ts";
import type { Platform } from "../program/platform/platform.ts";
import { explainClientError, missesDefaultNode } from "../program/remote/client-errors.ts";
import { findCall, loadAll } from "./catalog.ts";
import { commandHelp, groupHelp, overview } from "./help/help.ts";
import { guardTerminal, ignoringClosedPipe, isClosedPipe } from "./kit/guarded-output.ts";
import { devHint } from "./nodes/dev-registry.ts";

const HELP: ReadonlySet<string> = new Set(["help", "--help", "-h"]);
const VERSION: ReadonlySet<string> = new Set(["version", "--version", "-v"]);
/** These end with the reader of their stdout, as in `gyre list | head`. Other commands outlast it. */
const STREAMING: ReadonlySet<string> = new Set([
  "get",
  "list",
  "export",
  "watch",
  "dev",
  "quarantine list",
]);

/** `argv` excludes the program name. Never rejects. */
export async function runCli(argv: readonly string[], system: Platform): Promise<ExitCode> {
  const streaming = guardTerminal({ ...system, stderr: ignoringClosedPipe(system.stderr) });
  const platform = { ...streaming, stdout: ignoringClosedPipe(streaming.stdout) };
  let isStreaming = false;
  let program = "gyre";
  try {
    const [first, ...others] = argv;
    if (first !== undefined && VERSION.has(first)) {
      if (others.length > 0) throw usageError(`${first} takes no arguments`);
      await platform.stdout.write(`${platform.version}\n`);
      return EXIT.done;
    }
    const isHelp = first !== undefined && HELP.has(first);
    const words = isHelp ? others : argv;
    if (words.length === 0) {
      await platform.stdout.write(overview(await loadAll(platform)));
      return isHelp ? EXIT.done : EXIT.usage;
    }
    const { path, rest, load } = findCall(words);
    program = ["gyre", ...path].join(" ");
    const wantsHelp = isHelp || asksForHelp(rest);
    isStreaming = STREAMING.has(path.join(" "));
    const command = await load(platform);
    if ("commands" in command) {
      await platform.stdout.write(groupHelp(command));
      return wantsHelp ? EXIT.done : EXIT.usage;
    }
    if (!wantsHelp) return await command.run(rest, isStreaming ? streaming : platform);
    await platform.stdout.write(commandHelp(command));
    return EXIT.done;
  } catch (error) {
    if (isStreaming && isClosedPipe(error)) return EXIT.done;
    return await report(platform, program, error);
  }
}

function asksForHelp(args: readonly string[]): boolean {
  const end = args.indexOf("--");
  const flags = end === -1 ? args : args.slice(0, end);
  return flags.includes("--help") || flags.includes("-h");
}

async function report(platform: Platform, program: string, error: unknown): Promise<ExitCode> {
  const { message, exitCode } = explain(error);
  const hint = exitCode === EXIT.usage ? `Try: ${program} --help\n` : "";
  try {
    await platform.stderr.write(`${program}: ${hideTokens(message)}\n${hint}`, "error");
    // Only a hint: a command never acts on a cluster that the user did not name.
    if (missesDefaultNode(error)) await platform.stderr.write(await devHint(platform));
  } catch {
    // stderr cannot be written. The exit code still reports the failure.
  }
  return exitCode;
}

function explain(error: unknown): { readonly message: string; readonly exitCode: ExitCode } {
  if (error instanceof CliError) return error;
  const clientError = explainClientError(error);
  if (clientError !== undefined) return clientError;
  if (!(error instanceof Error)) return { message: String(error), exitCode: EXIT.failed };
  // Compare by name: importing the class would load all the configuration code.
  const exitCode = error.name === "ConfigError" ? EXIT.usage : EXIT.failed;
  return { message: error.message, exitCode };
}
