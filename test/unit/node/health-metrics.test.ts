import { expect, test } from "bun:test";
import { VERSION } from "../../../src/config/node-config.ts";
import { CLUSTER_VERSION } from "../../../src/core/layout/cluster-version.ts";
import { renderMetrics } from "../../../src/http/response/metrics-text.ts";
import { ProcessMetrics } from "../../../src/node/process-metrics.ts";
import { DistantCluster } from "../../support/distant-cluster.ts";

test("a node exports its readiness and disk, and names the member that is down", async () => {
  const cluster = await DistantCluster.start(["eu", "us", "ap"], 2, {}, (options) => ({
    ...options,
    data: {
      ...options.data,
      freeSpace: () => ({ bytes: 900, freeBytes: 400, inodes: 9, freeInodes: 4 }),
    },
  }));
  const scrape = async () => {
    const text = await cluster.settle(cluster.live.fetch("/metrics").then((got) => got.text()));
    return text
      .split("\n")
      .filter((line) =>
        /^gyre_(?:member|ready|cluster_version|disk_\w+_bytes|disk_\w*inodes)/.test(line),
      );
  };
  cluster.silent.add(1);
  await cluster.settle(cluster.live.nodes[2]?.stop() ?? Promise.resolve());
  cluster.silent.add(2);
  await cluster.pass(30_000);
  const down = (index: number, reason: string) =>
    `gyre_member_down{member="${cluster.live.nodes[index]?.nodeId.slice(0, 8)}",address="http://127.0.0.1:${index + 1}",reason="${reason}"} 1`;
  expect(await scrape()).toEqual([
    ...["gyre_ready 1", `gyre_cluster_version ${CLUSTER_VERSION}`],
    ...["gyre_disk_size_bytes 900", "gyre_disk_free_bytes 400"],
    ...['gyre_members{state="up"} 1', 'gyre_members{state="suspect"} 0'],
    ...['gyre_members{state="down"} 2', `gyre_member_versions{version="${VERSION}"} 3`],
    ...[down(2, "stopped"), down(1, "failed")],
    ...["gyre_disk_inodes 9", "gyre_disk_free_inodes 4"],
  ]);
});

test("a node shows the cluster version, and what it waits for", async () => {
  const shown = async (holdsClusterVersion: boolean) => {
    const cluster = await DistantCluster.start(["eu"], 2, { holdsClusterVersion });
    return await cluster.settle(cluster.live.fetch("/v1/cluster").then((got) => got.json()));
  };
  expect(await shown(true)).toMatchObject({
    clusterVersion: CLUSTER_VERSION - 1,
    clusterVersionWait: expect.stringContaining("rises once every member"),
  });
  const risen = await shown(false);
  expect(risen).toMatchObject({ clusterVersion: CLUSTER_VERSION });
  expect(risen).not.toHaveProperty("clusterVersionWait");
});

test("only five released metrics have a name that promtool objects to", async () => {
  const cluster = await DistantCluster.start(["eu"], 2);
  const text = await cluster.settle(cluster.live.fetch("/metrics").then((got) => got.text()));
  const names = text.match(/(?<=^# TYPE )\S+/gm) ?? [];
  const odd = /_(?:counter|gauge|histogram|ms|percent|(?:milli|micro|kilo|mega)[a-z]+)(?:_|$)/;
  expect(names.filter((name) => odd.test(name)).sort()).toEqual([
    ...["gyre_clock_offset_milliseconds", "gyre_commit_milliseconds_total"],
    ...["gyre_counter_adds_total", "gyre_counter_deletes_total", "gyre_counter_shares_total"],
  ]);
});

test("a node that waits for others is not ready", async () => {
  const cluster = new DistantCluster(["eu"], 2, { bootstrapExpect: 3 });
  cluster.live.nodes[0]?.start();
  await cluster.pass(5_000);
  expect(await cluster.total("gyre_ready")).toBe(0);
});

test("the event loop's delay is the lateness of a timer, and unknown figures are left out", async () => {
  let nowMs = 5_000;
  const metrics = new ProcessMetrics({ monotonicMs: () => nowMs }, () => ({
    cpuSeconds: 1.5,
    residentBytes: 64,
    startedAtMs: 2_500,
    openFiles: null,
    openFilesMax: null,
  }));
  for (const lateMs of [0, 250, 0]) {
    const pauseMs = await metrics.step();
    nowMs += pauseMs + lateMs;
  }
  expect<unknown>(renderMetrics([() => metrics.collect()]).match(/^(?!#|.*_bucket).+/gm)).toEqual([
    ...["process_cpu_seconds_total 1.5", "process_resident_memory_bytes 64"],
    ...["process_start_time_seconds 2.5", "gyre_event_loop_delay_seconds_sum 0.25"],
    "gyre_event_loop_delay_seconds_count 2",
  ]);
});
