/**
 * Commands work with nodes of their own release and of the previous one. An older node leaves out fields and ignores
 * options, so a command refuses it before it reads a response wrongly or changes something.
 */
import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import {
  clusterVersionOf,
  firstReleaseOf,
  PREVIOUS_CLUSTER_VERSION,
} from "../../core/layout/cluster-version.ts";
import { CliError } from "../platform/errors.ts";
import type { Platform } from "../platform/platform.ts";
import { terminalName } from "../text/output.ts";
import { type ConnectionFlags, connect, jsonOf, sendGet } from "./connection.ts";
import type { ClusterView } from "./views.ts";

/** @throws CliError */
function refuseIfTooOld(endpoint: string, release: string): void {
  if (clusterVersionOf(release) >= PREVIOUS_CLUSTER_VERSION) return;
  throw new CliError(
    `The node at ${endpoint} runs ${terminalName(release)}, and this command needs ${firstReleaseOf(PREVIOUS_CLUSTER_VERSION)} or later: ` +
      "a release works with the previous one only. Upgrade that node (docs/operations/upgrading.md), " +
      "or use the gyre command of its release",
  );
}

/** @throws CliError if the responding node is too old; the client's errors. */
export async function readCluster(client: GyreClient): Promise<ClusterView> {
  const response = await sendGet(client, "/v1/cluster");
  const view = jsonOf<ClusterView>(response);
  refuseIfTooOld(response.endpoint, view.version);
  return view;
}

/**
 * For a command that does not read the cluster. It asks for the OpenAPI document, which every release serves without a
 * token: `/v1/cluster` needs a right, and a refusal would go to the audit log.
 * @throws CliError if the responding node is too old; GyreConnectionError.
 */
export async function checkNodeVersion(client: GyreClient): Promise<void> {
  try {
    const response = await sendGet(client, "/openapi.json");
    const { info } = jsonOf<{ info?: { title?: string; version: string } } | null>(response) ?? {};
    if (info?.title === "Gyre") refuseIfTooOld(response.endpoint, info.version);
  } catch (error) {
    // A proxy may hide the document. If the address is wrong, the command's own request says so.
    if (!(error instanceof GyreError || error instanceof SyntaxError)) throw error;
  }
}

/** @throws as `connect` and `checkNodeVersion`. */
export async function connectChecked(
  platform: Platform,
  flags: ConnectionFlags,
): Promise<GyreClient> {
  const client = await connect(platform, flags);
  await checkNodeVersion(client);
  return client;
}
