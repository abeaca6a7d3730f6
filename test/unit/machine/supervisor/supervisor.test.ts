import { describe, expect, test } from "bun:test";
import { receiveSecrets } from "../../../../src/machine/supervisor/secret-handover.ts";
import { FakeMachine } from "../../../support/fake-machine.ts";

async function running(cores: number): Promise<FakeMachine> {
  const machine = new FakeMachine();
  await machine.run(cores);
  return machine;
}

async function stopped(cores: number): Promise<FakeMachine> {
  const machine = await running(cores);
  await machine.stop();
  return machine;
}

async function remove(machine: FakeMachine, index: number, isDrained: boolean): Promise<void> {
  machine.member(index).onReport({ kind: "removed", isDrained });
  await machine.end(index, 0);
}

/** Lets each start of a member fail at once, for this long. Member processes that are told to stop do so. */
async function failFor(
  machine: FakeMachine,
  ms: number,
  indexes: readonly number[],
  how: number | string,
  isOwnData = false,
): Promise<void> {
  for (let passedMs = 0; passedMs < ms; passedMs += 250) {
    await machine.obey();
    for (const index of indexes.filter((one) => machine.running.includes(one))) {
      machine.member(index).onReport({ kind: "failed", message: "Cannot go on", isOwnData });
      await machine.end(index, how);
    }
    await machine.pass(250);
  }
}

describe("a machine that has lost machine.json", () => {
  const labelsOf = (machine: FakeMachine) =>
    machine.running.map((i) => machine.member(i).args.find((one) => one.startsWith("--machine=")));

  async function withoutFile(...flags: string[]): Promise<FakeMachine> {
    const machine = await stopped(2);
    machine.files.delete("/d/machine.json");
    await machine.start(3, ...flags);
    for (const index of machine.running) machine.listen(index);
    return machine;
  }

  test("takes the label that the layout has for any survivor, before it creates a member", async () => {
    const machine = await withoutFile();
    machine.member(0).onReport({ kind: "stripes-allowed" });
    machine.member(1).onReport({ kind: "stripes-allowed", label: "db1" });
    machine.member(0).onReport({ kind: "stripes-allowed" });
    expect([machine.running, machine.isStopping]).toEqual([[0, 1], false]);
    await machine.obey();
    machine.member(1).onReport({ kind: "stripes-allowed", label: "db1" });
    expect(labelsOf(machine)).toEqual(Array(3).fill("--machine=db1"));
    expect(machine.record).toEqual({ label: "db1", cores: 3 });
  });

  test("does not wait for the word of a member that was removed", async () => {
    const machine = await withoutFile();
    machine.member(0).onReport({ kind: "stripes-allowed" });
    await remove(machine, 1, false);
    expect([machine.running, machine.record?.cores]).toEqual([[0, 2], 3]);
  });

  test("keeps a label that is given", async () => {
    const machine = await withoutFile("--machine", "db2");
    machine.member(0).onReport({ kind: "stripes-allowed", label: "db1" });
    expect(labelsOf(machine)).toEqual(Array(3).fill("--machine=db2"));
  });
});

describe("a start", () => {
  test.each([
    [2048, 3],
    [256, 1],
    [64_000, 8],
  ])("with all of 8 cores and %d MiB runs %d members", async (mebibytes, members) => {
    const machine = new FakeMachine();
    machine.usableCores = 8;
    machine.usableMemoryBytes = mebibytes * 1024 * 1024;
    await machine.run("all");
    expect([machine.running.length, machine.record?.all]).toEqual([members, members]);
  });

  test("creates members only when the cluster understands stripes, under a label that is already stored", async () => {
    const machine = new FakeMachine();
    await machine.start(3);
    expect(machine.member(0).args).toContain(`--machine=${machine.record?.label}`);
    machine.listen(0);
    expect(machine.running).toEqual([0]);
    machine.member(0).onReport({ kind: "stripes-allowed" });
    expect([machine.running, machine.record?.cores]).toEqual([[0, 1, 2], 3]);
  });

  test("in a cluster of a release that is too old exits with 2, and leaves no file", async () => {
    const machine = new FakeMachine();
    await machine.start(2);
    machine.listen(0);
    await machine.pass(60_000);
    machine.member(0).onReport({ kind: "cluster-too-old", reason: "n2 runs 0.7.0" });
    await machine.obey();
    expect([machine.exit, machine.record]).toEqual([2, null]);
    expect(machine.stderr).toContain("n2 runs 0.7.0");
  });

  test("goes on serving if only a restarted member finds the cluster too old", async () => {
    const machine = await stopped(2);
    await machine.start(2);
    machine.listen(0);
    machine.listen(1);
    await machine.end(1, 1);
    await machine.pass(1_000);
    machine.listen(1);
    machine.member(1).onReport({ kind: "cluster-too-old", reason: "n2 runs 0.7.0" });
    expect(machine.member(0).signals).toEqual([]);
  });

  test("adds its members however late it may", async () => {
    const machine = new FakeMachine();
    await machine.start(2);
    machine.listen(0);
    await machine.pass(60_000);
    expect(machine.member(0).signals).toEqual([]);
    machine.member(0).onReport({ kind: "stripes-allowed" });
    expect(machine.running).toEqual([0, 1]);
  });

  test("keeps the label, and the number that all was resolved to", async () => {
    const machine = new FakeMachine();
    await machine.run("all", "--machine", "db1");
    await machine.stop();
    machine.usableCores = 8;
    await machine.run("all");
    expect([machine.running, machine.record]).toEqual([[0, 1], { label: "db1", cores: 2, all: 2 }]);
  });

  test.each([1, 2])(
    "that fails in every member prints one message, and exits with %d",
    async (code) => {
      const machine = await stopped(3);
      await machine.start(3);
      for (const index of [1, 0, 2]) {
        machine.member(index).onReport({ kind: "failed", message: "Cannot use the secret" });
        await machine.end(index, code);
      }
      expect(machine.exit).toBe(code);
      expect(machine.stderr.match(/gyre serve: .*/g)).toEqual([
        "gyre serve: Cannot use the secret",
      ]);
    },
  );

  test("of restored members, whose backup had no secret, generates one before any of them reads it", async () => {
    const machine = await stopped(2);
    machine.files.delete("/d/secret");
    await machine.start(2);
    const secret = machine.files.get("/d/secret");
    expect(secret?.length).toBe(32);
    await machine.stop();
    await machine.start(2);
    expect(machine.files.get("/d/secret")).toBe(secret);
  });

  test("does not let an empty member 0 create a second cluster beside the other members", async () => {
    const machine = await stopped(2);
    machine.files.delete("/d/identity.json");
    await machine.start(2);
    expect([machine.exit, machine.running]).toEqual([2, []]);
  });
});

describe("a member that exits", () => {
  test("is restarted after pauses that double, and start anew after a steady run", async () => {
    const machine = await running(2);
    const pausesMs: unknown[] = [];
    for (const runsMs of [0, 0, 0, 0, 0, 0, 0, 0, 0, 60_000]) {
      machine.listen(1);
      await machine.pass(runsMs);
      await machine.end(1, pausesMs.length === 0 ? "SIGKILL" : 1);
      const pauseMs = Number(machine.log.at(-1)?.["restartInMs"]);
      pausesMs.push(pauseMs);
      await machine.pass(pauseMs - 1);
      expect(machine.running).toEqual([0]);
      await machine.pass(1);
    }
    expect(pausesMs).toEqual([250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000, 250]);
  });

  test("is not restarted as an empty member 0, which would create a second cluster", async () => {
    const machine = await running(2);
    const identity = machine.files.get("/d/identity.json");
    machine.files.delete("/d/identity.json");
    await machine.end(0, 1);
    await machine.pass(60_000);
    expect(machine.running).toEqual([1]);
    machine.files.set("/d/identity.json", identity as never);
    await machine.pass(30_000);
    expect(machine.running.toSorted()).toEqual([0, 1]);
  });

  test("stays down if it was removed, and the last one ends the machine like a removed node", async () => {
    const machine = await running(2);
    await remove(machine, 1, true);
    await machine.pass(60_000);
    expect([machine.running, machine.hasDirectory(1)]).toEqual([[0], true]);
    await remove(machine, 0, true);
    expect(machine.exit).toBe(0);
  });

  test("gets the secrets of the machine's start, and not through its environment", async () => {
    const machine = new FakeMachine();
    const content = new TextEncoder().encode(`${"ab".repeat(32)}\n`);
    machine.files.set("/secret", content);
    await machine.run(2, "--cluster-secret-file", "/secret");
    machine.files.set("/secret", new Uint8Array());
    await machine.end(1, "SIGKILL");
    await machine.pass(250);
    const { variables, args, input = "" } = machine.member(1);
    expect(await receiveSecrets(variables, Promise.resolve(input.trim()))).toEqual(content);
    expect(JSON.stringify([variables, args])).not.toMatch(/abab|6162/);
  });

  test("returns after failures of under a minute, however often they recur", async () => {
    const machine = await running(2);
    for (let round = 0; round < 3; round++) {
      await failFor(machine, 50_000, [1], 2);
      await machine.pass(30_000);
      machine.listen(1);
    }
    expect([machine.running, machine.isStopping]).toEqual([[0, 1], false]);
  });

  test.each([1, 2])("and fails with %d for a minute ends the machine with 1", async (code) => {
    const machine = await running(2);
    await failFor(machine, 65_000, [1], code);
    expect([machine.running, machine.exit]).toEqual([[], 1]);
    expect(machine.stderr).toContain("Cannot restart member 1 for 60 s: Cannot go on");
  });

  test.each([
    [1, true],
    [70, false],
    ["SIGKILL", false],
  ])("with %s for its own data ends the machine only if no other serves", async (how, isOwn) => {
    const machine = await running(2);
    await failFor(machine, 130_000, [1], how, isOwn);
    expect([machine.exit, machine.member(0).signals]).toEqual([undefined, []]);
    await failFor(machine, 35_000, [0, 1], how, isOwn);
    expect(machine.exit).toBe(1);
  });

  test("because its directory was replaced ends the machine in the same way", async () => {
    const machine = await running(2);
    await machine.end(0, "SIGALRM");
    await machine.obey();
    expect(machine.stderr).toContain("SIGALRM");
  });
});

describe("a stop", () => {
  test("signals all members at once, and restarts none", async () => {
    const machine = await running(3);
    await machine.end(2, 1);
    await machine.signal("SIGHUP");
    expect(machine.member(0).signals).toEqual([]);
    await machine.signal("SIGTERM");
    await machine.pass(1_000);
    const signals = [...machine.members.values()].map((member) => member.signals);
    expect([signals, machine.isStopping]).toEqual([[["SIGTERM"], ["SIGTERM"]], true]);
    await machine.obey();
    expect(machine.exit).toBe(0);
  });

  test("kills a member that hangs, and does not wait for one that survives that", async () => {
    const machine = await running(2);
    await machine.signal("SIGTERM");
    await machine.end(0, 0);
    await machine.pass(17_000);
    expect([machine.member(1).signals, machine.exit]).toEqual([["SIGTERM", "SIGKILL"], 1]);
  });

  test("fails if a member crashes during it", async () => {
    const machine = await running(2);
    await machine.signal("SIGTERM");
    await machine.end(1, "SIGKILL");
    await machine.obey();
    expect(machine.exit).toBe(1);
  });

  test("by a second SIGINT kills the members first", async () => {
    const machine = await running(1);
    await machine.signal("SIGINT");
    await expect(machine.signal("SIGINT")).rejects.toThrow("exitNow(1)");
    expect(machine.member(0).signals).toContain("SIGKILL");
  });
});

describe("with fewer cores", () => {
  const leavers = (machine: FakeMachine): number[] =>
    machine.running.filter((index) => machine.member(index).args.includes("--member-leaves"));

  test("surplus members leave, and only the directory of a drained one is deleted", async () => {
    const machine = await stopped(3);
    await machine.run(1);
    expect(leavers(machine)).toEqual([1, 2]);
    await remove(machine, 1, true);
    await remove(machine, 2, false);
    expect([machine.hasDirectory(1), machine.hasDirectory(2)]).toEqual([false, true]);
    expect([machine.running, machine.exit]).toEqual([[0], undefined]);
  });

  test("a member that is wanted again finishes its leave, and a new one takes its place", async () => {
    const machine = await stopped(2);
    await machine.run(1);
    await machine.stop();
    await machine.run(2);
    expect(leavers(machine)).toEqual([1]);
    await remove(machine, 1, true);
    expect([machine.running, leavers(machine), machine.hasDirectory(1)]).toEqual([
      [0, 1],
      [],
      false,
    ]);
    expect(machine.record?.leaving).toBeUndefined();
  });

  test("a member that stays after all is not replaced when an operator removes it later", async () => {
    const machine = await stopped(2);
    await machine.run(1);
    await machine.stop();
    await machine.run(2);
    machine.member(1).onReport({ kind: "stays" });
    await remove(machine, 1, true);
    expect([machine.running, machine.hasDirectory(1)]).toEqual([[0], true]);
  });

  test("a leave that is refused ends the start, and is forgotten", async () => {
    const machine = await stopped(2);
    const before = machine.record;
    await machine.run(1);
    machine.member(1).onReport({ kind: "leave-refused", reason: "too few nodes" });
    await machine.obey();
    expect([machine.exit, machine.record]).toEqual([2, before]);
    expect(machine.stderr).toContain("Start with --cores 2");
  });
});
