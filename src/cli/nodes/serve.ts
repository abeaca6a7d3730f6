import { type ConfigWarning, resolveServeConfig, type ServeConfig } from "../../config/config.ts";
import type { ServeOption } from "../../config/config-option.ts";
import { flagName, SERVE_OPTION_KEYS, SERVE_OPTIONS } from "../../config/config-options.ts";
import { findPathSlip } from "../../config/config-slips.ts";
import { optionsAsVariables } from "../../config/config-variables.ts";
import { sleep } from "../../env/worker.ts";
import { runMachine } from "../../machine/supervisor/run-machine.ts";
import { receiveSecrets } from "../../machine/supervisor/secret-handover.ts";
import { watchForStop } from "../../machine/supervisor/stop-requests.ts";
import { EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import { checkSuspiciousPath, clusterDirectoryWarnings } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { STOP_TIMEOUT_MS } from "../../program/platform/supervision.ts";
import { type ArgDef, type ArgsDef, booleanFlag, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";

export const serveCommand = makeCommand({
  name: "serve",
  description: "Run one node of a cluster",
  args: serveArgs(),
  hiddenFlags: SERVE_OPTION_KEYS.filter(isInternal).map(flagName),
  run: async (args, platform) => {
    const flags: Record<string, string | boolean> = {};
    for (const key of SERVE_OPTION_KEYS) {
      const given = args[flagName(key)];
      if (typeof given === "string" || typeof given === "boolean") flags[key] = given;
    }
    const file = await readConfigFile(platform, args["config"]);
    const { environment } = platform;
    const config = resolveServeConfig({ flags, environment, file });
    // Its supervisor has checked the paths, and logged the warnings.
    if (config.member !== null) return await runNode(platform, { ...config, warnings: [] });
    const warnings = [...(file?.warnings ?? []), ...config.warnings];
    for (const path of config.suspiciousPaths)
      warnings.push(await checkSuspiciousPath(platform, path));
    warnings.push(...(await clusterDirectoryWarnings(platform, config.dataDirectory)));
    if (config.cores === null) return await runNode(platform, { ...config, warnings });
    const variables = optionsAsVariables({ flags, environment, file });
    await runMachine(platform, { config: { ...config, warnings }, cores: config.cores, variables });
    return EXIT.done;
  },
});

function isInternal(key: (typeof SERVE_OPTION_KEYS)[number]): boolean {
  const option: ServeOption<unknown> = SERVE_OPTIONS[key];
  return option.internal === true;
}

/** The flags have no default, because it would override the environment and the configuration file. */
function serveArgs(): ArgsDef {
  const args: Record<string, ArgDef> = {
    config: valueFlag("FILE", "JSON file with any of these options, in camelCase"),
  };
  for (const key of SERVE_OPTION_KEYS) {
    const option: ServeOption<unknown> = SERVE_OPTIONS[key];
    const fallback =
      option.fallback === null || option.hint === "" ? "" : ` (default: ${option.fallback})`;
    const description = option.help + fallback;
    args[flagName(key)] =
      option.hint === "" ? booleanFlag(description) : valueFlag(option.hint, description);
  }
  return args;
}

interface ConfigFile {
  readonly path: string;
  readonly text: string;
  readonly warnings: readonly ConfigWarning[];
}

async function readConfigFile(platform: Platform, flag: unknown): Promise<ConfigFile | null> {
  const isFlag = typeof flag === "string";
  const path = isFlag ? flag : platform.environment["GYRE_CONFIG"];
  // An empty GYRE_CONFIG means none, as for every variable of a node.
  if (path === undefined || path === "") return null;
  const slip = findPathSlip(path);
  const from = isFlag ? "--config" : "GYRE_CONFIG";
  const given = `--config ${JSON.stringify(path)}${isFlag ? "" : ` (from ${from})`}`;
  const warnings =
    slip === null ? [] : [await checkSuspiciousPath(platform, { given, path, slip })];
  const text = await platform.files.readText(path);
  if (text === undefined)
    throw usageError(`Cannot find the configuration file ${path} (from ${from})`);
  return { path, text, warnings };
}

async function runNode(platform: Platform, config: ServeConfig): Promise<ExitCode> {
  // Before startup, which has the database open for seconds.
  const { asked, isAsked, firstLine } = watchForStop(platform, config.untilStdinCloses);
  const secretFileContent = await receiveSecrets(platform.environment, firstLine);
  const node = await platform.startNode({ ...config, secretFileContent }, isAsked);
  const ended = Promise.race([asked, node.removed]).then(() => null);
  const refusal = await Promise.race([ended, node.clusterTooOld]);
  const stopped = node.stop().then(() => true);
  const late = sleep(platform.clock, STOP_TIMEOUT_MS).then(() => false);
  const isStopped = await Promise.race([stopped, late]);
  if (refusal !== null) throw usageError(refusal);
  if (isStopped) return EXIT.done;
  await platform.stderr.write(
    `gyre serve: could not shut down cleanly within ${STOP_TIMEOUT_MS / 1000} s; exiting anyway\n`,
    "error",
  );
  return EXIT.failed;
}
