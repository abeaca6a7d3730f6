/** Live charts of the whole cluster. The nodes keep no history, so the charts have what this page has seen. */
import type { MemberTraffic } from "../../../cluster/traffic.ts";
import { getJson, statusOf } from "../kit/api.ts";
import { Failure } from "../kit/parts.tsx";
import { useResource } from "../kit/resource.ts";
import { shortId } from "../model/format.ts";
import { CHART_SPAN_MS, POLL_MS } from "../model/limits.ts";
import { colourOfSlot } from "../model/node-colours.ts";
import { pairName, type Rates, ratesBetween, roundTrips } from "../model/traffic.ts";
import { Chart, GAP_MS } from "./chart.tsx";

interface Sample {
  readonly atMs: number;
  readonly rates: Rates | undefined;
  readonly roundTrips: ReadonlyMap<string, number>;
}

/** Outside the component, so that a visit to another view does not clear it. */
let history: { readonly samples: readonly Sample[]; readonly members: readonly MemberTraffic[] } = {
  samples: [],
  members: [],
};

async function sample(signal: AbortSignal): Promise<typeof history> {
  const { nodes } = await getJson<{ nodes: MemberTraffic[] }>("/v1/cluster/traffic", signal);
  const atMs = Date.now();
  const kept = history.samples.filter(
    (each) => each.atMs < atMs && each.atMs >= atMs - CHART_SPAN_MS,
  );
  const isContinued = atMs - (kept.at(-1)?.atMs ?? 0) <= GAP_MS;
  const rates = isContinued ? ratesBetween(history.members, nodes) : undefined;
  history = { samples: [...kept, { atMs, rates, roundTrips: roundTrips(nodes) }], members: nodes };
  return history;
}

export function Traffic() {
  const { value: { samples, members } = history, error } = useResource(sample, POLL_MS);
  const timesMs = samples.map(({ atMs }) => atMs);
  const line = (field: keyof Rates, colour: string, name: string = field) => ({
    name,
    colour: `var(--${colour})`,
    values: samples.map(({ rates }) => rates?.[field]),
  });
  const hasFailures = samples.some(({ rates }) => (rates?.serverErrors ?? 0) > 0);
  const regions = [...new Set(members.map(({ region }) => region))].sort();
  const pairs = regions.flatMap((a, index) =>
    regions.slice(regions.length === 1 ? 0 : index + 1).map((b) => pairName(a, b)),
  );
  const trips = pairs.map((name, index) => ({
    name,
    colour: colourOfSlot(index),
    values: samples.map((each) => each.roundTrips.get(name)),
  }));
  const missing = members
    .filter(({ status }) => status !== "ok")
    .map(({ id, status }) => `${shortId(id)} (${status.replace("-", " ")})`);
  return (
    <section id="traffic" class="stack">
      <h2>
        Traffic{" "}
        <span class="soft">
          {missing.length === 0 ? "of all nodes" : `without ${missing.join(", ")}`}
        </span>
      </h2>
      {statusOf(error) !== 0 && <Failure error={error} />}
      <div class="charts">
        <Chart
          title="Requests"
          unit="per second"
          timesMs={timesMs}
          lines={[line("reads", "accent"), line("writes", "blue"), line("batches", "violet")]}
        />
        <Chart
          title="Latency"
          unit="ms"
          timesMs={timesMs}
          lines={[line("p50", "accent"), line("p99", "violet")]}
        />
        <Chart
          title="Errors"
          unit="per second"
          timesMs={timesMs}
          lines={[
            line("clientErrors", "blue", "4xx, with misses"),
            line("serverErrors", hasFailures ? "danger" : "soft", "5xx"),
          ]}
        />
        <Chart title="Round trips" unit="ms" timesMs={timesMs} lines={trips} />
      </div>
    </section>
  );
}
