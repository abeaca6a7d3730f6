/** `gyre cluster accept-gaps`. The operator's guide is docs/operations/troubleshooting.md#gaps. */

import { errorOf } from "../../client/transport/failures.ts";
import { shardListText } from "../../core/layout/shard-list.ts";
import type { Api } from "../../http/openapi/api.ts";
import { EXIT } from "../../program/platform/errors.ts";
import { connect, jsonOf } from "../../program/remote/connection.ts";
import { readCluster } from "../../program/remote/node-version.ts";
import type { ClusterView } from "../../program/remote/views.ts";
import { printJson } from "../../program/text/output.ts";
import { makeCommand } from "../kit/command.ts";
import { JSON_ARG, SERVER_ARGS } from "../kit/flags.ts";
import { outdatedNotes } from "../kit/outdated.ts";
import { confirmed, ORDER_ARGS } from "./submit.ts";

const QUESTION =
  "Missing writes are given up: their keys will be reported as not found, or with older values. Continue?";

export const acceptGapsCommand = makeCommand({
  name: "cluster accept-gaps",
  description:
    "Continue without the data that a whole-cluster restore or an outdated database lacks",
  args: { yes: ORDER_ARGS.yes, ...SERVER_ARGS, ...JSON_ARG },
  examples: ["gyre cluster accept-gaps --url http://127.0.0.1:7070"],
  run: async (args, platform) => {
    const client = await connect(platform, args);
    const losses = lossesOf(await readCluster(client));
    if (losses.length > 0) await platform.stderr.write(`${losses.join("\n")}\n`);
    await confirmed(platform, args, QUESTION);
    const response = await client.send({
      method: "POST",
      target: "/v1/cluster/accept-gaps",
      repeatable: true,
      accept: [200, 503],
    });
    if (response.status === 503) throw errorOf(response);
    const result = jsonOf<Api<"AcceptedGaps">>(response);
    if (args.json === true) await printJson(platform, result);
    else await platform.stderr.write(`${outcomeOf(result)}\n`);
    return EXIT.done;
  },
});

function lossesOf({ restore, nodes }: ClusterView): string[] {
  const losses = outdatedNotes(nodes).map(
    ({ problem, advice }) => `${problem}\n  ${advice} this command`,
  );
  if (restore.gaps.count === 0) return losses;
  const names = restore.namespaces.join(", ");
  return [
    ...losses,
    `No restored backup held the shards ${shardListText(restore.gaps)}, of: ${names}`,
  ];
}

function outcomeOf({ accepted, outdated = [] }: Api<"AcceptedGaps">): string {
  const lines = outdated.map((id) => `accepted the database of node ${id.slice(0, 8)} as it is`);
  if (accepted.count > 0) lines.push(`accepted the loss of the shards ${shardListText(accepted)}`);
  return lines.join("\n") || "no gaps remain";
}
