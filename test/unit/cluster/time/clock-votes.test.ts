import { describe, expect, test } from "bun:test";
import { systemClock } from "../../../../runtimes/system/system-clock.ts";
import { type NodeId, parseNodeId } from "../../../../src/core/base/ids.ts";
import { sleep } from "../../../../src/env/worker.ts";
import { SELF, votesOf } from "../../../support/clock-votes.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";

const [A, B, C, D] = ["a", "b", "c", "d"].map((digit) => parseNodeId(digit.repeat(32))) as [
  NodeId,
  NodeId,
  NodeId,
  NodeId,
];

describe("the votes of clocks", () => {
  test("go to the newest sample of each other machine", () => {
    const samples = new Map([A, B, C, D].map((peer, takenMs) => [peer, { takenMs }]));
    votesOf({ [SELF]: "here", [A]: "there", [B]: "there", [D]: "here" }).keepOneEach(samples);
    expect([...samples.keys()]).toEqual([B, C]);
  });

  test("follow the label that a process runs with, and the layout's if it has none", () => {
    const votes = votesOf(
      { [A]: "here", [B]: "there" },
      { [SELF]: "here", [B]: "here", [C]: "here" },
    );
    expect([A, B, C, D].map((node) => votes.isLocal(node))).toEqual([true, false, true, false]);
  });
});

test("three nodes of a machine with a wrong clock raise the alarm, and two other machines do not", async () => {
  const machines = ["a", "b", "c", "c", "c"];
  const ahead = { ...systemClock, wallMs: () => systemClock.wallMs() + 3_600_000 };
  const cluster = await LiveCluster.start(
    7000,
    machines.map(() => "eu"),
    {
      adjust: (options, index) => ({
        ...options,
        config: { ...options.config, machine: machines[index] ?? "" },
        env: { ...options.env, clock: machines[index] === "c" ? ahead : systemClock },
      }),
    },
  );
  const alarmOf = async (at: number): Promise<string | undefined> =>
    /^gyre_clock_is_off (\d)/m.exec(await (await cluster.fetch("/metrics", {}, at)).text())?.[1];
  try {
    const alarms = async () => (await Promise.all(machines.map((_, at) => alarmOf(at)))).join("");
    while ((await alarms()) !== "00111") await sleep(systemClock, 20);
  } finally {
    await cluster.stop();
  }
});
