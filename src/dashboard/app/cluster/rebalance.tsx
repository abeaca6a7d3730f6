import { useRef } from "preact/hooks";
import type { Api } from "../../../http/openapi/api.ts";
import { getJson } from "../kit/api.ts";
import { useResource } from "../kit/resource.ts";
import { POLL_MS } from "../model/limits.ts";
import { rebalanceTexts } from "../model/rebalance-texts.ts";
import type { Cluster } from "./members.ts";

/** Behind a load balancer, the response may come from a node that is not upgraded yet. */
const BEFORE_STALLS = { progress: 0, stalls: [] };

export function Rebalance({ cluster }: { readonly cluster: Cluster }) {
  // The request asks every member, so a settled cluster is asked again only when its layout or its members change.
  const settledAt = useRef("");
  const { value: view } = useResource(async (signal) => {
    const state = [cluster.layout.version, ...cluster.nodes.map(({ id }) => id)].join();
    if (state === settledAt.current) return undefined;
    const found = {
      ...BEFORE_STALLS,
      ...(await getJson<Api<"Change">>("/v1/cluster/change", signal)),
    };
    if (found.state !== "settled" || found.newcomers.length > 0) return found;
    settledAt.current = state;
    return undefined;
  }, POLL_MS);
  if (view === undefined) return null;
  const [who, progress] = rebalanceTexts(view);
  return (
    <section id="change" class="card stack">
      <h2>
        Rebalance <span class="soft">{who}</span>
      </h2>
      {view.state !== "settled" && (
        <progress max={1} value={view.progress} aria-label="Rebalance" />
      )}
      <p id="change-note" class="soft">
        {progress}
      </p>
      {view.stalls.map(({ reason, advice }, index) => (
        <p key={index} class="warning" role="status">
          {reason}. {advice}
        </p>
      ))}
    </section>
  );
}
