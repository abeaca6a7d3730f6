/** A supervisor's monitor and the apps of its members, joined by the local channel in memory. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import type { Cluster } from "../../../../src/cluster/cluster.ts";
import { counter, gauge } from "../../../../src/core/base/metrics.ts";
import { ENDS } from "../../../../src/env/local-channel.ts";
import { startWorker } from "../../../../src/env/worker.ts";
import type { HttpApp } from "../../../../src/http/app.ts";
import { MachineMonitor } from "../../../../src/machine/monitor/machine-monitor.ts";
import { createSupervisedApp } from "../../../../src/node/machine/supervisor-link.ts";
import { standingOf } from "../../../../src/node/node-readiness.ts";
import { ProcessMetrics } from "../../../../src/node/process-metrics.ts";
import { DataDirectoryError } from "../../../../src/storage/directory/data-directory-error.ts";
import {
  createHttpWorld,
  type HttpWorld,
  NODE_A,
  NODE_B,
  ORIGIN,
} from "../../../support/http-world.ts";
import { MemoryChannel } from "../../../support/memory-channel.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

interface Member {
  readonly world: HttpWorld;
  readonly app: HttpApp;
  isSpare: boolean;
  stripesInLayout: number[];
}

const STATS = { cpuSeconds: 1, residentBytes: 1, startedAtMs: 0, openFiles: 1, openFilesMax: 9 };

async function createMachine(count = 2) {
  const clock = new VirtualClock();
  const { logger } = (await createHttpWorld()).env;
  const pipes = Array.from({ length: count }, () => new MemoryChannel(clock, 2));
  const pipe = (index: number) => pipes[index] as MemoryChannel;
  const members: Member[] = [];
  const killed: number[] = [];
  const backups: string[] = [];
  /** The members whose partial copy `backupMachine` would remove, and which it would name. */
  const lost: number[] = [];
  const monitor = new MachineMonitor({
    clock,
    logger,
    processStats: () => STATS,
    backup: async (sources) => {
      for (const { index, backupTo } of sources) {
        await backupTo(`/backup/${index}`).catch((error: unknown) => {
          if (!(error instanceof DataDirectoryError)) lost.push(index);
          throw error;
        });
      }
      return { path: "/backup", manifest: {} };
    },
  });
  const start = async (index: number): Promise<Member> => {
    monitor.started(index, () => killed.push(index));
    const world = await createHttpWorld();
    const backup = async (path = `own ${index}`) => {
      backups.push(path);
      await new Promise<void>((resolve) => clock.after(100, resolve));
      return { path, manifest: {} };
    };
    const deps = {
      ...world.deps,
      backup,
      config: { ...world.deps.config, cores: count },
      env: { ...world.env, clock },
    };
    const channel = pipe(index).join(ENDS.member, NODE_B);
    const app = createSupervisedApp(channel, deps, () => ({
      isSpare: member.isSpare,
      stripesInLayout: member.stripesInLayout,
    }));
    const member: Member = { world, app, isSpare: false, stripesInLayout: [] };
    members[index] = member;
    await pass(10);
    return member;
  };
  const exit = (index: number, wasRemoved = false): void => {
    pipe(index).kill(ENDS.member);
    monitor.exited(index, wasRemoved);
  };
  const pass = (ms: number) => clock.run(clock.monotonicMs() + ms);
  const settle = async (pending: Response | Promise<Response>) => {
    let result: string | undefined;
    void Promise.resolve(pending).then(async (response) => {
      const text = await response.text();
      result = `${response.status} ${response.ok ? text.trim() : JSON.parse(text).detail}`;
    });
    await clock.runUntil(() => result !== undefined, 20_000, "a response");
    return result as string;
  };
  const member = (index: number) => members[index] as Member;
  const send = (index: number, path: string, isOwnPort = false) => {
    const method = path === "/v1/backups" ? "POST" : "GET";
    return member(index).app.fetch(new Request(ORIGIN + path, { method }), { isOwnPort });
  };
  for (let index = 0; index < count; index++) {
    monitor.add(index, pipe(index).join(ENDS.supervisor, NODE_A));
  }
  for (let index = 0; index < count; index++) await start(index);
  const worker = startWorker(clock, logger, monitor, 0);
  await pass(10);
  return {
    ...{ monitor, worker, killed, backups, lost, pipe, member, start, exit, pass, send, settle },
    shared: (index: number, path: string) => settle(send(index, path)),
    own: (index: number, path: string) => settle(send(index, path, true)),
    health: (path: string) => settle(monitor.fetch(new Request(ORIGIN + path))),
  };
}

test("a machine is ready only while each member is, whoever is asked", async () => {
  const m = await createMachine();
  expect(await m.shared(0, "/readyz")).toBe("200 ok");
  m.member(1).world.readiness = { ready: false, reason: "its disk fails" };
  expect(await m.shared(0, "/readyz")).toBe("503 its disk fails (member 1)");
  expect(await m.health("/readyz")).toBe("503 its disk fails (member 1)");
  expect(await m.own(0, "/readyz")).toBe("200 ok");
  m.member(0).world.readiness = { ready: false, reason: "waiting for founders" };
  expect(await m.shared(1, "/readyz")).toBe("503 waiting for founders");
});

test("a machine is alive but not ready while a member restarts, and not ready once it stops", async () => {
  const m = await createMachine();
  m.exit(1);
  expect(await m.shared(0, "/readyz")).toBe("503 member 1 has exited");
  m.monitor.started(1, () => m.killed.push(1));
  // A check of the database may take any time.
  await m.pass(100_000);
  expect(await m.shared(0, "/readyz")).toBe("503 member 1 is starting");
  expect(await m.shared(0, "/livez")).toBe("200 ok");
  expect(m.killed).toEqual([]);
  await m.start(1);
  expect(await m.health("/readyz")).toBe("200 ok");
  m.monitor.stopping();
  expect(await m.shared(1, "/readyz")).toBe("503 the machine is stopping");
});

test("members that wait for a plan, or were removed, do not count, unless all wait", async () => {
  const m = await createMachine(3);
  const wait = (index: number): void => {
    m.member(index).world.readiness = { ready: false, reason: "not in the layout yet" };
    m.member(index).isSpare = true;
  };
  wait(1);
  m.exit(2, true);
  expect(await m.shared(1, "/readyz")).toBe("200 ok");
  wait(0);
  expect(await m.shared(1, "/readyz")).toBe("503 not in the layout yet");
});

test("a new member whose start has to wait delays readiness for 15 s, and no backup", async () => {
  const m = await createMachine(1);
  m.monitor.add(1, new MemoryChannel(new VirtualClock(), 2).join(ENDS.supervisor, NODE_A));
  expect(await m.health("/readyz")).toBe("503 member 1 has not started yet");
  expect(await m.shared(0, "/v1/backups")).toMatch(/^201/);
  await m.pass(17_000);
  expect(await m.health("/readyz")).toBe("200 ok");
});

test("a member is not spare while the layout has its predecessor, or is unknown", () => {
  const among = (members?: object[]) => {
    const layout = () => members && { document: { members } };
    return standingOf(
      { self: NODE_A, layout } as unknown as Cluster,
      { machine: "m", stripe: 1 } as never,
    ).isSpare;
  };
  expect(among([{ id: NODE_B, machine: "m", stripe: 0 }])).toBe(true);
  expect(among([{ id: NODE_B, machine: "m", stripe: 1 }])).toBe(false);
  expect(among([{ id: NODE_A }])).toBe(false);
  expect(among()).toBe(false);
});

test("a member that hangs keeps its readiness for 15 s, and is killed after 60 s", async () => {
  const m = await createMachine();
  m.pipe(1).freeze(ENDS.member);
  await m.pass(10_000);
  expect(await m.shared(0, "/readyz")).toBe("200 ok");
  await m.pass(10_000);
  expect(await m.shared(0, "/readyz")).toMatch(/^503 member 1 has been unresponsive for 2\d s$/);
  expect(await m.health("/metrics")).toContain('gyre_stripe_up{stripe="1"} 0');
  expect(m.killed).toEqual([]);
  await m.pass(100_000);
  expect(m.killed).toEqual([1]);
  expect(await m.shared(0, "/livez")).toBe("200 ok");
});

test("a member names the stripes of the machine that the layout has for it, not of its own label", () => {
  const members = [
    { id: NODE_A, machine: "old", stripe: 0 },
    { id: NODE_B, machine: "old", stripe: 1 },
    { id: "other", machine: "new", stripe: 2 },
  ];
  const cluster = { self: NODE_A, layout: () => ({ document: { members } }) } as unknown as Cluster;
  expect(standingOf(cluster, { machine: "new", stripe: 0 }).stripesInLayout).toEqual([0, 1]);
});

// A member was killed just as the cluster had formed, and its last report said that it was spare.
test("a member is not spare once another sees its stripe in the layout", async () => {
  const m = await createMachine();
  m.member(1).world.readiness = { ready: false, reason: "not in the layout yet" };
  m.member(1).isSpare = true;
  expect(await m.health("/readyz")).toBe("200 ok");
  m.exit(1);
  expect(await m.health("/readyz")).toBe("200 ok");
  m.member(0).stripesInLayout = [0, 1];
  expect(await m.health("/readyz")).toBe("503 member 1 has exited");
});

/** Member 0 is blocked in the middle of a backup that member 1 was asked for. */
async function blockedInBackup() {
  const m = await createMachine();
  const backup = m.send(1, "/v1/backups");
  await m.pass(50);
  m.pipe(0).freeze(ENDS.member);
  const work = async (seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second += 10) {
      await m.pass(10_000);
      m.monitor.progressed(0);
    }
  };
  return { m, backup, work };
}

test("a blocked member is spared while it makes progress, and its backup succeeds", async () => {
  const { m, backup, work } = await blockedInBackup();
  await work(200);
  expect(await m.health("/readyz")).toMatch(/^503 member 0 has been busy with its database for/);
  m.pipe(0).thaw(ENDS.member);
  expect([await m.settle(backup), m.killed]).toEqual(['201 {"path":"/backup"}', []]);
});

test("a blocked member is killed 60 s after its last progress, which fails its backup", async () => {
  const { m, backup, work } = await blockedInBackup();
  await work(70);
  await m.pass(58_000);
  expect(m.killed).toEqual([]);
  await m.pass(3_000);
  expect(m.killed).toEqual([0]);
  expect(await m.settle(backup)).toMatch(/^503 .*it hung, and was killed/);
  expect(m.lost).toEqual([0]);
});

test("a backup does not wait for a member that was killed before its turn, and cannot exit", async () => {
  const { m, backup, work } = await blockedInBackup();
  m.pipe(1).freeze(ENDS.member);
  await work(70);
  expect(m.killed).toEqual([1]);
  m.pipe(0).thaw(ENDS.member);
  await m.pass(1_000);
  expect(m.lost).toEqual([1]);
  m.pipe(1).thaw(ENDS.member);
  expect(await m.settle(backup)).toMatch(/^503 /);
});

// The numbers of the channel's two ends were shown as those of members.
test("a backup that loses member 0 or the supervisor blames no other member", async () => {
  const lost = await blockedInBackup();
  lost.m.exit(0);
  expect(await lost.m.settle(lost.backup)).toMatch(/^503 \D*it has exited\D*$/);
  expect(lost.m.lost).toEqual([0]);
  const { m, backup } = await blockedInBackup();
  m.pipe(1).kill(ENDS.supervisor);
  expect(await m.settle(backup)).toMatch(/^503 \D*the supervisor does not respond/);
});

test("a machine whose supervisor hangs is not alive, and shows no member's counters as its own", async () => {
  const m = await createMachine();
  m.pipe(0).freeze(ENDS.supervisor);
  await m.pass(16_000);
  for (const path of ["/livez", "/readyz", "/metrics"]) {
    expect(await m.shared(0, path)).toMatch(/^503 .*supervisor/);
    expect(await m.own(0, path)).toMatch(/^200/);
  }
  m.pipe(0).thaw(ENDS.supervisor);
  expect(await m.shared(0, "/livez")).toBe("200 ok");
});

test("the machine's counters never fall, whichever member is asked, is slow or restarts", async () => {
  const m = await createMachine();
  const count = (index: number, puts: number): void => {
    m.member(index).world.metrics = [counter("puts", "", puts), gauge("ready", "", 1)];
  };
  count(0, 10);
  count(1, 5);
  expect(await m.shared(0, "/metrics")).toContain("\ngyre_puts_total 15\n");
  expect(await m.own(1, "/metrics")).toContain("\ngyre_puts_total 5\n");
  m.pipe(0).freeze(ENDS.member);
  count(1, 6);
  expect(await m.shared(1, "/metrics")).toContain("\ngyre_puts_total 16\n");
  m.exit(0);
  expect(await m.health("/metrics")).toContain("\ngyre_ready 0\n");
  await m.start(0);
  count(0, 1);
  const text = await m.health("/metrics");
  expect(text).toContain("\ngyre_puts_total 17\n");
  expect(text).toContain('gyre_stripe_restarts_total{stripe="0"} 1\n');
  expect(text).toContain('gyre_stripe_restarts_total{stripe="1"} 0');
  expect(text.match(/^gyre_ready .*/gm)).toEqual(["gyre_ready 1"]);
});

test("a scrape of the health listener needs the token that a member demands", async () => {
  const m = await createMachine(1);
  m.member(0).world.access.state = "closed";
  expect(await m.health("/metrics")).toMatch(/^401/);
});

test("a backup on the shared address covers all members, runs alone, and needs them all", async () => {
  const m = await createMachine();
  const first = m.send(0, "/v1/backups");
  await m.pass(50);
  expect(await m.shared(1, "/v1/backups")).toBe("503 A backup is already running");
  expect(await m.settle(first)).toBe('201 {"path":"/backup"}');
  expect(await m.own(1, "/v1/backups")).toBe('201 {"path":"own 1"}');
  expect(m.backups).toEqual(["/backup/0", "/backup/1", "own 1"]);
  m.exit(1);
  expect(await m.shared(0, "/v1/backups")).toMatch(/^503 Cannot back up now: member 1 has exited/);
});

test("no member shows its quarantine as that of the machine", async () => {
  const m = await createMachine();
  expect(await m.shared(1, "/v1/quarantine")).toMatch(/^400 .* own port/);
  expect(await m.own(1, "/v1/quarantine")).toMatch(/^200/);
});

test("a machine shows each metric of members that the alerts and the dashboard use", async () => {
  const m = await createMachine(1);
  m.member(0).world.metrics = new ProcessMetrics(new VirtualClock(), () => STATS).collect();
  const shown = (await m.health("/metrics")).match(/^gyre_stripe_\w+/gm);
  const used = ["alerts.yaml", "grafana.json"].flatMap((name) => {
    const file = new URL(`../../../../deploy/monitoring/${name}`, import.meta.url);
    return readFileSync(file, "utf8").match(/gyre_stripe_\w+/g) ?? [];
  });
  expect(used.length).toBeGreaterThan(3);
  expect(used.filter((name) => !shown?.includes(name))).toEqual([]);
});
