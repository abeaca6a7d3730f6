/** `gyre namespace abandon-restore`: ends a restore that will not be finished, and with it the namespace's closing. */

import type { GyreClient } from "../../client/client.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import { connect, getJson, putJson } from "../../program/remote/connection.ts";
import { connectChecked } from "../../program/remote/node-version.ts";
import { printJson } from "../../program/text/output.ts";
import { booleanFlag, operand } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { JSON_ARG, SERVER_ARGS } from "../kit/flags.ts";
import { deleteAndReport } from "./namespace-deletion.ts";

export const abandonRestoreCommand = makeCommand({
  name: "namespace abandon-restore",
  description: "Give up the restore that keeps a namespace closed",
  details: "Stop `gyre restore` first, if it still runs.",
  args: {
    name: operand("the namespace"),
    "keep-keys": booleanFlag("Serve the keys that are restored so far. The others are missing"),
    "delete-keys": booleanFlag("Delete the namespace. `default` is emptied, and serves again"),
    ...SERVER_ARGS,
    ...JSON_ARG,
  },
  examples: [
    "gyre namespace abandon-restore shop --keep-keys",
    "gyre namespace abandon-restore drill --delete-keys",
  ],
  run: async (args, platform) => {
    const { name } = args;
    const keeps = args["keep-keys"] === true;
    if (keeps === (args["delete-keys"] === true)) {
      throw usageError(
        "Give either --keep-keys, to serve the keys that are restored so far, or --delete-keys",
      );
    }
    const restore = await restoreOf(await connectChecked(platform, args), name);
    const client = await connect(platform, args, { restore });
    const json = args.json === true ? { abandoned: name, keptKeys: keeps } : null;
    // An empty namespace would hand out old numbers again, so only the one that cannot be deleted is left like that.
    if (!keeps && name !== "default") {
      await deleteAndReport(platform, client, name, json);
      return EXIT.done;
    }
    if (!keeps) await client.deleteAll({ namespace: name, all: true });
    await putJson(client, `/v1/namespaces/${name}`, { restoring: false });
    const done = keeps
      ? "serves again, with the keys that were restored so far"
      : "is empty, and serves again";
    if (json !== null) await printJson(platform, json);
    else await platform.stderr.write(`${name} ${done}\n`);
    return EXIT.done;
  },
});

/** @throws CliError unless the namespace is closed. */
async function restoreOf(client: GyreClient, name: string): Promise<string> {
  const catalog = await getJson<Api<"BackupCatalog">>(client, "/v1/cluster/backup");
  const namespace = catalog.namespaces.find((one) => one.name === name);
  const restore = namespace && catalog.restoring?.[namespace.id];
  if (restore !== undefined) return restore;
  throw new CliError(
    `No restore has closed a namespace ${JSON.stringify(name)}. Nothing was changed: see \`gyre status\``,
  );
}
