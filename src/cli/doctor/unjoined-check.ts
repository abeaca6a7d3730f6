/** Examines a node that cannot show a formed cluster. It asks `/readyz`, because such a node knows no access token. */
import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import { NOT_ADMITTED } from "../../core/text/admission-text.ts";
import { jsonOf, sendGet } from "../../program/remote/connection.ts";
import type { ClusterState, Finding } from "./finding.ts";
import { readState } from "./read-state.ts";

/** How `Cluster.trouble` begins the reason. */
const FOUNDERS = "waiting for founders: ";

/** The cluster's state, or the one finding that makes all other checks pointless. @throws as readState */
export async function readUnlessUnjoined(client: GyreClient): Promise<ClusterState | Finding> {
  let state: ClusterState;
  try {
    state = await readState(client);
  } catch (error) {
    const mayBeUnjoined =
      error instanceof GyreError && (error.status === 401 || error.code === "not_formed");
    const reason = mayBeUnjoined ? await whyNotReady(client) : null;
    if (reason === null) throw error;
    return reason.startsWith(FOUNDERS) ? founders(reason) : notReady(reason);
  }
  const reason = state.cluster.layout.formed === false ? await whyNotReady(client) : null;
  if (reason?.startsWith(FOUNDERS) === true) return founders(reason);
  return reason !== null && state.cluster.layout.version === 0 ? notReady(reason) : state;
}

function founders(reason: string): Finding {
  return {
    check: "formation",
    severity: "serious",
    problem: `This node serves nothing, and is ${reason}`,
    advice: "Every founder must be running, with the same secret and the same list:",
    command: "gyre serve --cluster-secret-file FILE --founders PEER_URL,... ...",
  };
}

function notReady(reason: string): Finding {
  return {
    check: "formation",
    severity: "serious",
    problem: `This node is not ready: ${reason}`,
    ...(reason.startsWith(NOT_ADMITTED)
      ? {
          advice: "It keeps asking to join. Once you have done that, check:",
          command: "gyre status --cluster-secret-file FILE",
        }
      : {
          advice: "Read the newest error in its log. To join a running cluster, a node needs:",
          command: "gyre serve --cluster-secret-file FILE --join PEER_URL ...",
        }),
  };
}

/** Null if the node is ready, or if a proxy responds in its place. */
async function whyNotReady(client: GyreClient): Promise<string | null> {
  try {
    const response = await sendGet(client, "/readyz", [200, 503]);
    if (response.status === 200) return null;
    const { detail } = jsonOf<{ readonly detail?: unknown } | null>(response) ?? {};
    return typeof detail === "string" ? detail : null;
  } catch (error) {
    if (error instanceof GyreError || error instanceof SyntaxError) return null;
    throw error;
  }
}
