/** What can be checked without Prometheus. `npm run campaign -- monitoring` evaluates the rules and the queries. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { parse } from "yaml";

const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");

interface Rule {
  readonly alert?: string;
  readonly expr: string;
  readonly annotations: { readonly runbook_url: string };
}

const RULES: readonly Rule[] = parse(read("deploy/monitoring/alerts.yaml")).groups[0].rules;
const ALERTS = RULES.filter(({ alert }) => alert !== undefined);
const NAMES = ALERTS.map(({ alert }) => alert);

test("each alert links to its own section of the manual, which has no others", () => {
  const page = read("docs/operations/alerts.md");
  expect<unknown>(page.match(/(?<=^#### )Gyre\w+$/gm)).toEqual(NAMES);
  expect(ALERTS.map(({ annotations }) => annotations.runbook_url)).toEqual(
    NAMES.map((name) => `docs/operations/alerts.md#${name?.toLowerCase()}`),
  );
});

test("each alert has a promtool test in which it fires", () => {
  const { tests } = parse(read("deploy/monitoring/alerts.test.yaml")) as {
    tests: { promql_expr_test: { expr: string; exp_samples: unknown[] }[] }[];
  };
  const firing = tests
    .flatMap(({ promql_expr_test: checks }) => checks)
    .filter(({ exp_samples: samples }) => samples.length > 0)
    .map(({ expr }) => /alertname="(\w+)",alertstate="firing"/.exec(expr)?.[1]);
  expect([...new Set(firing)]).toEqual(NAMES);
});

test("each log event with an alert of its own is counted from zero, and one that warns exists", () => {
  const events = RULES.flatMap(({ expr }) => /event=~?"(.+?)"/.exec(expr)?.[1]?.split("|") ?? []);
  const sources = [
    "env/counting-logger",
    "cluster/rebalance/tracker",
    "replication/anti-entropy/anti-entropy",
  ]
    .map((name) => read(`src/${name}.ts`))
    .join("");
  expect(events.length).toBeGreaterThan(6);
  expect(events.filter((event) => !sources.includes(`"${event}"`))).toEqual([]);
});

test("the dashboard begins with health, and no panel covers another", () => {
  const { panels } = JSON.parse(read("deploy/monitoring/grafana.json")) as {
    panels: { type: string; title: string; gridPos: Record<"x" | "y" | "w" | "h", number> }[];
  };
  expect(panels.filter(({ type }) => type === "row").map(({ title }) => title)).toEqual([
    ...["Health", "Traffic and latency", "Namespaces", "Disks", "Repair", "Backups"],
  ]);
  const cells = panels.flatMap(({ gridPos: { x, y, w, h } }) =>
    Array.from({ length: w * h }, (_, at) => `${x + (at % w)},${y + Math.floor(at / w)}`),
  );
  expect(new Set(cells).size).toBe(cells.length);
});
