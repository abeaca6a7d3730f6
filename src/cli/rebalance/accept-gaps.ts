/** `gyre cluster accept-gaps`. The operator's guide is docs/operations/backup.md. */

import { errorOf } from "../../client/transport/request.ts";
import { shardListText } from "../../core/layout/shard-list.ts";
import type { Api } from "../../http/openapi/api.ts";
import { makeCommand } from "../kit/command.ts";
import { connect, JSON_ARG, jsonOf, SERVER_ARGS } from "../kit/connection.ts";
import { EXIT } from "../kit/errors.ts";
import { printJson } from "../kit/output.ts";
import { confirmed, ORDER_ARGS } from "./submit.ts";

export const acceptGapsCommand = makeCommand({
  name: "cluster accept-gaps",
  description: "After a whole-cluster restore, continue without the shards that no backup held",
  args: { yes: ORDER_ARGS.yes, ...SERVER_ARGS, ...JSON_ARG },
  examples: ["gyre cluster accept-gaps --url http://127.0.0.1:7070"],
  run: async (args, platform) => {
    await confirmed(platform, args, "Missing keys will be reported as not found. Continue?");
    const client = await connect(platform, args);
    const response = await client.send({
      method: "POST",
      target: "/v1/cluster/accept-gaps",
      repeatable: true,
      accept: [200, 503],
    });
    if (response.status === 503) throw errorOf(response);
    const { accepted } = jsonOf<Api<"AcceptedGaps">>(response);
    if (args.json === true) await printJson(platform, { accepted });
    else if (accepted.count === 0) await platform.stderr.write("no gaps remain\n");
    else
      await platform.stderr.write(`accepted the loss of the shards ${shardListText(accepted)}\n`);
    return EXIT.done;
  },
});
