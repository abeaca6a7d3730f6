import { useLayoutEffect, useRef } from "preact/hooks";
import {
  type Cluster,
  countUp,
  deadMachines,
  deadRegions,
  type Member,
  machinesOf,
} from "./cluster/members.ts";
import { accessToken, setAccessToken, statusOf } from "./kit/api.ts";
import { BASE_URL } from "./kit/browser.ts";
import type { Resource } from "./kit/resource.ts";
import { shortId } from "./model/format.ts";
import { hashOf, type Route } from "./model/route.ts";

interface Health {
  readonly text: string;
  /** For the title, which is visible from other tabs. */
  readonly trouble?: string;
}

function conditionOf({ state, disk, links }: Member): string {
  if (state !== "up") return state;
  if (links?.cutCount) return "with a cut link";
  return disk?.isSlow ? "with a slow disk" : state;
}

/** Names a machine instead of its members if `ailing` has all of them. */
function namesOf(ailing: readonly Member[], all: readonly Member[]): string[] {
  return machinesOf(ailing).flatMap(([label, members]) =>
    label !== "" && members.length === all.filter(({ machine }) => machine === label).length
      ? [`machine ${label} in ${members[0]?.region}`]
      : members.map(({ id, region }) => `${shortId(id)} in ${region}`),
  );
}

function healthOf({ value, error }: Resource<Cluster>): Health {
  if (statusOf(error) === 401) return { text: "access token required" };
  if (statusOf(error) === 403) return { text: "" };
  if (error !== undefined)
    return { text: "no response: this page is out of date", trouble: "no response" };
  if (value === undefined) return { text: "connecting" };
  if (value.nodes.length === 0) return { text: "not in a cluster yet" };
  const ailing = [...Map.groupBy(value.nodes, conditionOf)].filter(([state]) => state !== "up");
  const regions = deadRegions(value.nodes);
  const machines = deadMachines(value.nodes.filter(({ region }) => !regions.includes(region)));
  // First, because the end of a long summary is cut off.
  const dead = [
    ...regions.map((region) => `region ${region} is down`),
    ...machines.map((machine) => `machine ${machine} is down`),
  ];
  const named = ailing.flatMap(([state, nodes]) => {
    const unnamed = nodes.filter(({ machine = "" }) => !machines.includes(machine));
    return unnamed.length === 0 ? [] : [`${state}: ${namesOf(unnamed, value.nodes).join(", ")}`];
  });
  if (value.layout.state !== "stable") named.push(`layout ${value.layout.state}`);
  return {
    text: [
      ...dead,
      `${countUp(value.nodes)} ${value.nodes.length === 1 ? "node" : "nodes"} up`,
      ...named,
    ].join("; "),
    trouble: ailing.map(([state, nodes]) => `${nodes.length} ${state}`).join(", "),
  };
}

export function Header({
  route,
  cluster,
}: {
  readonly route: Route;
  readonly cluster: Resource<Cluster>;
}) {
  const { text, trouble } = healthOf(cluster);
  useLayoutEffect(() => {
    document.title = trouble ? `(${trouble}) Gyre` : "Gyre";
  }, [trouble]);
  const lastData = useRef<Route>({});
  if (route.view === "data") lastData.current = route;
  const tab = (label: string, to: Route) => (
    <a href={hashOf(to)} aria-current={to.view === route.view && "page"}>
      {label}
    </a>
  );
  return (
    <header>
      <h1>
        <svg viewBox="0 0 24 24" aria-hidden="true">
          <path d="M12 2a10 10 0 1 0 10 10 6.5 6.5 0 0 0-13 0 3.5 3.5 0 0 0 7 0" />
        </svg>
        Gyre
      </h1>
      <nav id="views" aria-label="Views">
        {tab("Data", { ...lastData.current, view: "data" })}
        {tab("Cluster", { view: "cluster" })}
        {tab("Usage", { view: "usage" })}
        {tab("Tokens", { view: "tokens" })}
      </nav>
      <div id="summary" class={trouble ? "trouble" : "soft"} title={text} role="status">
        {text}
      </div>
      <nav id="links" class="row" aria-label="More">
        <a href={`${BASE_URL}/docs`}>API</a>
        {/* A link cannot send the token. */}
        {accessToken.value === "" ? (
          <a href={`${BASE_URL}/metrics`} hidden={statusOf(cluster.error) === 401}>
            Metrics
          </a>
        ) : (
          <button type="button" onClick={() => setAccessToken("")}>
            Forget the token
          </button>
        )}
      </nav>
    </header>
  );
}
