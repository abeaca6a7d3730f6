import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { counter, gauge, type Metric } from "../../../../src/core/base/metrics.ts";
import { GAUGE_RULES } from "../../../../src/machine/monitor/gauge-rules.ts";
import { MergedMetrics } from "../../../../src/machine/monitor/merged-metrics.ts";
import { statsMetrics } from "../../../../src/node/process-metrics.ts";

const puts = (value: number): Metric => counter("puts", "", value);

function valuesOf(merged: MergedMetrics, up = [0, 1]): Record<string, number> {
  const series = ({ name, labels = {} }: Metric) => [name, ...Object.values(labels)].join(" ");
  return Object.fromEntries(merged.collect(up).map((metric) => [series(metric), metric.value]));
}

test("each gauge of a node has a rule, and each rule has a gauge", () => {
  const root = join(import.meta.dirname, "../../../..");
  const names = ["src", "runtimes"]
    .flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: true, encoding: "utf8" }).map((name) =>
        join(root, folder, name),
      ),
    )
    .filter((path) => path.endsWith(".ts") && !path.includes("/machine/monitor/"))
    .flatMap((path) => {
      const source = readFileSync(path, "utf8");
      const made = [...source.matchAll(/(?<!function )\bgauge\(\s*("\w+"|[^,]+)/g)];
      const written = [...source.matchAll(/\{[^{}]*\btype: "gauge",[^{}]*/g)];
      return [
        ...made.map(([, name = ""]) => `gyre_${name.replaceAll('"', "")}`),
        ...written.flatMap(([fields]) => /name: "(\w+)"/.exec(fields)?.[1] ?? []),
      ];
    });
  const stats = { cpuSeconds: 1, residentBytes: 1, startedAtMs: 1, openFiles: 1, openFilesMax: 1 };
  const ofProcess = statsMetrics(stats).flatMap(({ type, name }) => (type === "gauge" ? name : []));
  expect([...new Set([...names, ...ofProcess])].sort()).toEqual(Object.keys(GAUGE_RULES).sort());
});

test("a counter keeps what a member counted before it restarted", () => {
  const merged = new MergedMetrics();
  merged.record(0, [puts(10)]);
  merged.record(1, [puts(5)]);
  merged.noteExit(1, false);
  expect(valuesOf(merged, [0])).toEqual({ gyre_puts_total: 15 });
  // More than before, so only the exit tells that it began anew.
  merged.record(1, [puts(7)]);
  merged.record(0, [puts(11)]);
  expect(valuesOf(merged)).toEqual({ gyre_puts_total: 23 });
});

test("a histogram adds up by bucket, also across a restart", () => {
  const times = (value: number, counts: number[]): Metric => {
    return { type: "histogram", name: "times", help: "", bounds: [1], value, counts };
  };
  const merged = new MergedMetrics();
  merged.record(0, [times(1, [2, 0])]);
  merged.record(0, [times(4, [3, 1])]);
  merged.record(1, [times(5, [0, 1])]);
  merged.noteExit(0, false);
  merged.record(0, [times(0.5, [1, 0])]);
  expect(merged.collect([0, 1])).toEqual([times(9.5, [4, 2])]);
});

test("a series ends when the last member drops it, but not with a restart", () => {
  const of = (namespace: string, value: number) => ({ ...puts(value), labels: { namespace } });
  const merged = new MergedMetrics();
  merged.record(0, [of("deleted", 1), of("rare", 4)]);
  merged.record(1, [of("deleted", 2)]);
  merged.noteExit(0, false);
  merged.record(0, [of("deleted", 1)]);
  merged.record(0, []);
  expect(valuesOf(merged)).toEqual({ "gyre_puts_total deleted": 4, "gyre_puts_total rare": 4 });
  merged.record(1, []);
  expect(valuesOf(merged)).toEqual({ "gyre_puts_total rare": 4 });
});

test("gauges follow their rules, and only what is stored outlasts a member", () => {
  const report = (value: number): Metric[] => [
    puts(0),
    ...["keys", "namespace_bytes", "in_doubt", "disk_free_bytes", "ready"].map((name) =>
      gauge(name, "", value),
    ),
    gauge("member_down", "", 1, { member: `seen by ${value}` }),
  ];
  const merged = new MergedMetrics();
  merged.record(0, report(2));
  merged.record(1, report(3));
  expect(valuesOf(merged)).toEqual({
    gyre_puts_total: 0,
    gyre_keys: 5,
    gyre_namespace_bytes: 5,
    gyre_in_doubt: 3,
    gyre_disk_free_bytes: 2,
    "gyre_member_down seen by 2": 1,
  });
  const withoutFirst = {
    gyre_puts_total: 0,
    gyre_keys: 5,
    gyre_namespace_bytes: 3,
    gyre_in_doubt: 3,
    gyre_disk_free_bytes: 3,
    "gyre_member_down seen by 3": 1,
  };
  expect(valuesOf(merged, [1])).toEqual(withoutFirst);
  merged.noteExit(0, false);
  expect(valuesOf(merged, [0, 1])).toEqual(withoutFirst);
  merged.noteExit(0, true);
  expect(valuesOf(merged, [1])).toEqual({ ...withoutFirst, gyre_keys: 3 });
});
