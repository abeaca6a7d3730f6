/** Provokes the findings on whole nodes in virtual time. test/e2e/doctor.test.ts has those that need real files. */

import { expect, test } from "bun:test";
import type { Finding } from "../../../../src/cli/doctor/finding.ts";
import type { NodeConfig } from "../../../../src/config/node-config.ts";
import type { DiskPages } from "../../../../src/env/disk.ts";
import { NO_EXPIRY_MS } from "../../../../src/env/peer-tls-status.ts";
import { Reaper } from "../../../../src/replication/reaping/reaper.ts";
import { SimDisk } from "../../../simulation/sim-disk.ts";
import { SimValueFiles } from "../../../simulation/sim-value-files.ts";
import { createFakePlatform } from "../../../support/cli-platform.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";
import {
  type Adjust,
  DAY_MS,
  GIB,
  onSecond,
  REGIONS,
  start,
} from "../../../support/examined-cluster.ts";

const configured =
  (config: Partial<NodeConfig>): Adjust =>
  (options) => ({ ...options, config: { ...options.config, ...config } });

const like = (...patterns: RegExp[]) => patterns.map((pattern) => expect.stringMatching(pattern));

test.each([
  ["three regions", REGIONS],
  ["three zones of one region", ["eu", "eu", "eu"]],
])(
  "a healthy cluster in %s has no finding, and the right `metrics` is enough",
  async (_, regions) => {
    const { succeed, environment } = await start(undefined, regions);
    environment["GYRE_TOKEN"] = await succeed("token", "create", "monitor", "--allow", "metrics");
    expect(await succeed("doctor")).toBe("Examined 3 members: nothing to mend\n");
  },
);

test("a namespace near its quota is a warning, and one above it is serious", async () => {
  const { succeed, examine } = await start();
  for (const [name, quota] of [
    ["near", "11KiB"],
    ["over", "5KiB"],
    ["roomy", "1MiB"],
  ] as const) {
    await succeed("namespace", "create", name, "--bytes-max", quota);
    await succeed("put", "k", "v".repeat(10_000), "-n", name);
  }
  expect(await examine()).toEqual(
    like(
      /^serious quotas: The namespace over uses 19\d% of its quota of 5.0 KiB, so writes/,
      /^warning quotas: The namespace near uses \d\d% of its quota of 11.0 KiB$/,
    ),
  );
  expect(await examine("--ignore", "quotas")).toEqual([]);
});

test("a member that is down comes before a warning, each with its command", async () => {
  const { cluster, run, idOf } = await start();
  cluster.silent.add(2);
  await cluster.pass(30_000);
  const url = cluster.live.url;
  const { code, out } = await run("doctor", "--backup-within", "20s", "--url", url);
  expect(out.replace(/2026-\S+/, "TIME").split("\n")).toEqual([
    `SERIOUS (members) Member ${idOf(2)} (http://10.0.0.3:3) in ap/z2 is down`,
    "  Start it again. If it will never return, start a new node in its place:",
    `    gyre serve --replace ${idOf(2)} --join http://10.0.0.1:1 ...`,
    "",
    "WARNING (backup) The last complete cluster backup ended at TIME",
    "  Read the log of the backup job. To add one restore point now, and delete none:",
    `    gyre backup --cluster REPOSITORY --incremental --encrypt-to PUBLIC_KEY --url ${url}`,
    "",
    "In gyre serve, ... stands for a node's other options. If you use gyre setup, those are in /etc/gyre/gyre.env,",
    "and docs/operations/production.md has the steps to add or replace a machine.",
    "",
    "Examined 3 members: 1 serious, 1 warning",
    "",
  ]);
  expect(code).toBe(1);
});

// The advice for a missing backup had `--keep 30d`, and that for a certificate overwrote the one in use.
test("no suggested command deletes or overwrites, or lets the shell read an address", async () => {
  const troubled: Adjust = (options, index) => ({
    ...options,
    config: { ...options.config, peerUrl: `http://[fd00::1]:${index + 1}` },
    data: { ...options.data, freeSpace: () => ({ bytes: 100 * GIB, freeBytes: GIB }) },
    ...(options.tls && {
      tls: { ...options.tls, expiresAtMs: options.env.clock.wallMs() + DAY_MS },
    }),
  });
  const { cluster, run, idOf } = await start(troubled, REGIONS, true);
  cluster.silent.add(2);
  await cluster.pass(30_000);
  const { findings } = JSON.parse((await run("doctor", "--json")).out) as { findings: Finding[] };
  const commandsOf = (name: string) =>
    findings.filter(({ check }) => check === name).map(({ command }) => command);
  for (const { command } of findings) {
    expect(command).not.toMatch(/--(keep|yes|force|accept-loss)\b|>|\brm\b|[^']http:\/\/\[/);
  }
  expect(commandsOf("backup")).toEqual(like(/ --encrypt-to /));
  expect(commandsOf("disk-space")).toContain(
    "gyre serve --region eu --zone z0 --join 'http://[fd00::1]:1' ...",
  );
  const folder = `renewed-${idOf(0)}`;
  expect(commandsOf("certificates")).toContainEqual(
    expect.stringMatching(
      new RegExp(`^mkdir ${folder} && .* -keyout ${folder}/node.key .* -out ${folder}/node.pem$`),
    ),
  );
});

test("an HTTPS certificate is reported from another member when it expires or is unusable", async () => {
  const https = { expiresAtMs: 0, isReloadRefused: false };
  const { cluster, examine, idOf } = await start(onSecond((options) => ({ ...options, https })));
  const after = async (days: number, isReloadRefused = false) => {
    Object.assign(https, {
      expiresAtMs: Math.round(cluster.clock.wallMs() + days * DAY_MS),
      isReloadRefused,
    });
    await cluster.pass(3_000);
    return (await examine()).join("\n");
  };
  const subject = `certificates: The HTTPS certificate of ${idOf(1)} (http://10.0.0.2:2)`;
  expect(await after(15)).toBe("");
  expect(await after(13)).toContain(`warning ${subject} expires at`);
  expect(await after(-1)).toContain(`serious ${subject} expired at`);
  expect(await after(15, true)).toMatch(/^serious certificates: The HTTPS .* are unusable/);
});

test("two members that die together leave no quorum", async () => {
  const { cluster, examine } = await start();
  cluster.silent.add(1).add(2);
  await cluster.pass(30_000);
  expect(await examine()).toEqual(
    like(/^serious quorum: .* 100 % of the keys/, /^serious members/, /^serious members/),
  );
});

test("a node at the address of a member that is down is offered as its successor", async () => {
  const { cluster, run, examine, idOf } = await start((options, index) =>
    index === 3 ? configured({ peerUrl: "http://10.0.0.3:3" })(options, index) : options,
  );
  cluster.silent.add(2);
  await cluster.pass(30_000);
  cluster.live.add("ap");
  await cluster.pass(10_000);
  expect(await examine()).toEqual(
    like(/^serious members/, new RegExp(`^warning formation: Not a member yet: ${idOf(3)}`)),
  );
  expect((await run("doctor")).out).toContain(`    gyre cluster replace ${idOf(2)} ${idOf(3)}\n`);
});

test("doctor and status say why a node is not admitted, and what to do", async () => {
  const { cluster, run } = await start(configured({ autoJoin: false }));
  cluster.live.add("ap");
  await cluster.pass(3_000);
  for (const command of ["doctor", "status"]) {
    expect((await run(command)).out).toMatch(/--auto-join=false.*: gyre cluster plan/);
  }
});

test("an open cluster without a backup", async () => {
  expect(await (await start(undefined, REGIONS, true)).examine()).toEqual(
    like(/^warning access: .* every local program /, /^warning backup: No cluster backup/),
  );
  const url = "https://gyre.example";
  const today = await start(configured({ url }), REGIONS, true);
  expect(await today.examine("--ignore", "backup")).toEqual(like(/^warning access: /));
  // Its members may be of 0.8.0, which serves a proxy's requests.
  const { examine: all } = await start(
    configured({ url, holdsClusterVersion: true }),
    REGIONS,
    true,
  );
  const examine = async (...flags: string[]) =>
    (await all(...flags)).filter((finding) => finding.includes(" access: "));
  expect(await examine("--ignore", "backup")).toEqual(like(/^serious access: .* anyone who/));
  expect(await examine("--ignore", "backup,access")).toEqual([]);
});

const withTls =
  (change: (nowMs: number) => object): Adjust =>
  ({ tls, ...options }) => ({
    ...options,
    ...(tls && { tls: { ...tls, ...change(options.env.clock.wallMs()) } }),
  });

const withFree =
  (gib: number): Adjust =>
  (options) => ({
    ...options,
    data: { ...options.data, freeSpace: () => ({ bytes: 100 * GIB, freeBytes: gib * GIB }) },
  });

const withInodes =
  (freeInodes: number): Adjust =>
  (options) => {
    const space = { bytes: 100 * GIB, freeBytes: 50 * GIB, inodes: 1_000, freeInodes };
    return { ...options, data: { ...options.data, freeSpace: () => space } };
  };

const withClockAhead: Adjust = ({ env, ...options }) => ({
  ...options,
  env: {
    ...env,
    clock: {
      wallMs: () => env.clock.wallMs() + 60_000,
      monotonicMs: () => env.clock.monotonicMs(),
      after: (delayMs, act) => env.clock.after(delayMs, act),
      endOfTurn: (act) => env.clock.endOfTurn(act),
    },
  },
});

test.each<[string, Adjust]>([
  ["serious access: Requests need no token at", configured({ open: true })],
  ["warning encryption: Keys and values travel", ({ tls: _, ...options }) => options],
  ["warning encryption: Unencrypted peer", withTls(() => ({ allowsPlain: true }))],
  ["warning certificates: The peer", withTls((nowMs) => ({ expiresAtMs: nowMs + 13 * DAY_MS }))],
  ["serious certificates: The peer", withTls((nowMs) => ({ expiresAtMs: nowMs + 2 * DAY_MS }))],
  ["serious certificates: The certificate files", withTls(() => ({ isReloadRefused: true }))],
  ["warning disk-space: The disk of", withFree(14)],
  ["serious disk-space: The disk of", withFree(4)],
  ["warning disk-space: The disk of (?=.* 14 % of its inodes)", withInodes(149)],
  ["serious disk-space: The disk of (?=.* 4 % of its inodes)", withInodes(49)],
  ["serious clocks: The clock of", withClockAhead],
])("another node is named in: %s", async (begins, adjust) => {
  const { examine, idOf } = await start(onSecond(adjust));
  expect(await examine()).toEqual(like(new RegExp(`^${begins}.*${idOf(1)}`)));
});

test.each([
  ["\\.\\.\\.$", NO_EXPIRY_MS],
  ["--peer-cert node.pem .* --peer-allow-plain ", Date.UTC(2200, 0)],
])("a node without TLS is advised what the others have: %s", async (flags, expiresAtMs) => {
  const { run } = await start((options, index) => {
    const { tls: _, ...plain } = options;
    return index === 1 ? plain : withTls(() => ({ expiresAtMs }))(options, index);
  });
  const { findings } = JSON.parse((await run("doctor", "--json")).out) as { findings: Finding[] };
  expect(findings.map(({ command }) => command)).toEqual(like(new RegExp(`^gyre serve ${flags}`)));
});

// Without inodes or quota, a disk shows free bytes. Nothing was counted, logged or found.
test("a disk that refuses large values raises the alarm, as a coordinator and as a replica", async () => {
  const files = [new SimValueFiles(), new SimValueFiles(), new SimValueFiles()] as const;
  const errors: string[] = [];
  const { cluster, run, succeed, examine, idOf, environment } = await start(
    ({ data, env, ...options }, index) => ({
      ...options,
      data: { ...data, values: (files[index] ?? files[0]).open() },
      env: {
        ...env,
        logger: { ...env.logger, error: (event) => errors.push(`${index} ${event}`) },
      },
    }),
  );
  const headers = { authorization: `Bearer ${environment["GYRE_TOKEN"]?.trim()}` };
  const init = { method: "PUT", headers, body: new Uint8Array(300_000) };
  const put = async (at: number) =>
    (await cluster.settle(cluster.live.fetch("/v1/kv/default/k", init, at))).status;
  files[1].full = true;
  expect([await put(1), await put(1)]).toEqual([507, 507]);
  const metrics = await cluster.settle(cluster.live.fetch("/metrics", { headers }, 1));
  expect(await metrics.text()).toContain("\ngyre_disk_full_total 2\n");
  files[1].full = false;
  files[2].full = true;
  expect(await put(0)).toBe(204);
  await cluster.pass(5_000);
  expect(errors).toEqual(["1 disk-full", "2 disk-full"]);
  expect((await examine()).sort()).toEqual(
    [idOf(1), idOf(2)]
      .sort()
      .map((id) =>
        expect.stringMatching(new RegExp(`^serious disk-space: .*${id}.* refused writes`)),
      ),
  );
  // A full disk would block the rebalance.
  expect((await run("doctor")).out).not.toContain(" serve ");
  expect(await succeed("status")).toContain("up, disk full");
  files[2].full = false;
  await cluster.pass(330_000);
  expect(await examine()).toEqual([]);
});

test("a filling disk is not told to add a node while keys lack copies", async () => {
  const { run } = await start(withFree(14), ["eu", "us"]);
  const { findings } = JSON.parse((await run("doctor", "--json")).out) as { findings: Finding[] };
  expect(findings.find(({ check }) => check === "disk-space")?.command).toMatch(/^du /);
});

test("the interval of a backup reaches every node, and decides when it is overdue", async () => {
  const { cluster, succeed, examine, environment } = await start();
  await succeed("backup", "--cluster", "other", "--interval", "10s");
  await cluster.pass(25_000);
  expect(await examine()).toEqual([]);
  await cluster.pass(10_000);
  expect(await examine()).toEqual(like(/^warning backup: .* due every 10s$/));
  expect(await examine("--backup-within", "1m")).toEqual([]);
  expect(await succeed("status")).toMatch(/^Last cluster backup: .*, due every 10s$/m);
  const headers = { authorization: `Bearer ${environment["GYRE_TOKEN"]?.trim()}` };
  const metrics = await cluster.settle(cluster.live.fetch("/metrics", { headers }, 2));
  expect(await metrics.text()).toContain("\ngyre_backup_age_max_seconds 30\n");
});

test("a member whose address a second cluster has taken is not merely down", async () => {
  const { cluster, run, examine, idOf } = await start((options, index) =>
    index === 3 ? configured({ peerUrl: "http://10.0.0.3:3", join: [] })(options, index) : options,
  );
  cluster.live.add("ap");
  const { nodes } = cluster.live;
  cluster.silent.add(2);
  await cluster.pass(30_000);
  expect(await examine()).toEqual(like(/^serious members: .* is down$/));
  // The network finds a node by its position.
  const member = idOf(2);
  await cluster.settle(nodes[2]?.stop() ?? Promise.resolve());
  nodes.copyWithin(2, 3);
  cluster.silent.clear();
  await cluster.pass(30_000);
  expect(await examine()).toEqual(
    like(new RegExp(`^serious members: .*${member}.* second cluster$`)),
  );
  expect((await run("status")).out).toMatch(new RegExp(`^Node ${member}: .* second cluster$`, "m"));
});

test("the cluster secret stands in for a token, in doctor and in status", async () => {
  const { run, succeed, environment } = await start();
  await succeed("namespace", "set", "default", "--bytes-max", "1MiB");
  delete environment["GYRE_TOKEN"];
  environment["GYRE_CLUSTER_SECRET_FILE"] = "secret";
  expect((await run("doctor")).err).toContain("unauthorized");
  const secret = ["--cluster-secret-file", "secret"];
  expect(await succeed("doctor", ...secret)).toBe("Examined 3 members: nothing to mend\n");
  expect(await succeed("status", "--check", ...secret)).toContain("Namespaces: default");
});

test("nodes that share a client address are shown with their peer addresses", async () => {
  const { cluster, succeed, idOf } = await start(configured({ url: "https://gyre.example" }));
  // In a cluster with data, a new node waits for a plan.
  await succeed("put", "k", "v");
  await cluster.pass(3_000);
  cluster.live.add("eu");
  await cluster.pass(3_000);
  for (const words of [["status"], ["cluster", "ring"], ["cluster", "plan", "--join"]]) {
    const lines = (await succeed(...words)).split("\n");
    for (const index of [0, 1, 2, 3]) {
      expect(lines.find((line) => line.includes(idOf(index)))).toContain(
        `http://10.0.0.${index + 1}:${index + 1}`,
      );
    }
  }
});

test("status --wait outlasts a node that does not listen yet, and a cluster that is forming", async () => {
  const cluster = new DistantCluster(["eu", "us"], 2);
  const platform = Object.assign(createFakePlatform(), { clock: cluster.clock });
  expect(await cluster.settle(platform.run("status", "--check"))).toBe(3);
  expect(platform.errText()).toContain("add --wait");
  const [first, second] = cluster.live.nodes;
  const waited = platform.run("status", "--wait");
  await cluster.pass(10_000);
  platform.servers.set(cluster.live.url, cluster.live.server);
  first?.start();
  expect(await cluster.settle(platform.run("status", "--wait", "--give-up-after", "5s"))).toBe(1);
  second?.start();
  expect(await cluster.settle(waited)).toBe(0);
  expect(platform.errText()).toMatch(
    /waiting: Cannot reach .*waiting: This node is not in a formed/s,
  );
  expect(platform.outText()).toContain("2 of 2 nodes up");
  expect(await cluster.total("gyre_ready")).toBe(2);
});

test("a member whose requests wait for reads, for as long as it has clients", async () => {
  const times = { isOn: true, waitMs: 0 };
  const read = () => Promise.resolve();
  const pages: DiskPages = {
    times,
    pagesRead: 8,
    reads: 8,
    readMs: 4_000,
    readRow: read,
    readRange: read,
  };
  const { cluster, succeed, examine, idOf, environment } = await start(
    onSecond((options) => {
      Object.defineProperty(options.data.disk, "pages", { value: pages });
      return options;
    }),
  );
  const waitTwoMinutes = async (hasClients: boolean) => {
    for (let step = 0; step < 250; step++) {
      if (hasClients) await succeed("put", "key", "value");
      times.waitMs += 400;
      await cluster.pass(500);
    }
  };
  await waitTwoMinutes(true);
  expect(await examine()).toEqual(like(new RegExp(`^warning memory: Requests at ${idOf(1)}`)));
  const headers = { authorization: `Bearer ${environment["GYRE_TOKEN"]?.trim()}` };
  const response = await cluster.live.nodes[1]?.fetch(
    new Request(`${cluster.live.url}/metrics`, { headers }),
  );
  expect((await response?.text())?.match(/^gyre_read(?:_bound|_wait|_ahead|ing).*/gm)).toEqual([
    "gyre_read_wait_seconds_total 100",
    "gyre_read_ahead_pages_total 8",
    "gyre_read_ahead_seconds_total 4",
    "gyre_read_ahead_late_total 0",
    "gyre_read_ahead_hung_total 0",
    "gyre_reading_ahead 1",
    "gyre_read_bound 1",
  ]);
  await waitTwoMinutes(false);
  expect(await examine()).toEqual([]);
});

// test/unit/replication/reaping/rounds.slow.test.ts provokes one.
test("a reaping backlog", async () => {
  const { cluster, examine, environment } = await start();
  const real = Object.getOwnPropertyDescriptors(Reaper.prototype).backlogMs;
  Object.defineProperty(Reaper.prototype, "backlogMs", { get: () => DAY_MS / 2 });
  try {
    await cluster.pass(5_000);
    expect(await examine()).toEqual(REGIONS.flatMap(() => like(/^warning reaping: /)));
    const headers = { authorization: `Bearer ${environment["GYRE_TOKEN"]?.trim()}` };
    const metrics = await (await cluster.live.fetch("/metrics", { headers })).text();
    expect(metrics).toMatch(/^gyre_reap_backlog_seconds 43200$.*^gyre_reaping_behind 1$/ms);
  } finally {
    Object.defineProperty(Reaper.prototype, "backlogMs", real);
  }
});

test("a slow disk, on which checkpoints block", async () => {
  const { cluster, succeed, examine, idOf } = await start(
    onSecond((options) => {
      const after = (done: () => void) => void options.env.clock.after(400, done);
      const disk = new SimDisk().open({ after, block: () => undefined });
      Object.defineProperty(disk, "checkpointObstacle", { value: "it is embedded" });
      return { ...options, data: { ...options.data, disk } };
    }),
  );
  for (let second = 0; second < 20; second++) {
    await succeed("put", `key-${second}`, "value");
    await cluster.pass(1_000);
  }
  expect(await examine()).toEqual(
    like(
      new RegExp(
        `^warning disk-speed: .*${idOf(1)}.* an fsync takes 400 ms.* checkpoint .* because it is embedded`,
      ),
    ),
  );
});

test.each<[string, string[], Adjust | undefined, RegExp]>([
  ["one node", ["eu"], undefined, /^serious copies: .* default have 1 copy: .* loses data$/],
  ["two nodes", ["eu", "us"], undefined, /^warning copies: .* 2 copies: .* without a quorum$/],
  [
    "one zone",
    ["eu", "eu", "eu"],
    configured({ zone: "a" }),
    /^serious zones: The loss of zone eu\/a would take every copy of 100 % of the keys/,
  ],
  [
    "two zones",
    ["eu", "eu", "eu"],
    onSecond(configured({ zone: "z2" })),
    /^warning zones: The loss of zone eu\/z2 would leave 100 % .* without a quorum$/,
  ],
  [
    "two regions",
    ["eu", "us", "us"],
    undefined,
    /^warning regions: The loss of region us would leave 100 % .* without a quorum$/,
  ],
])("%s cannot survive a loss", async (_, regions, adjust, finding) => {
  expect(await (await start(adjust, regions)).examine()).toEqual(like(finding));
});

test("a namespace that chose one copy is a warning, until it is deleted", async () => {
  const { succeed, run, examine } = await start();
  await succeed("namespace", "create", "cache", "--policy", "n=1");
  expect(await examine()).toEqual(like(/^warning copies: Keys in the namespace cache have 1 copy/));
  expect((await run("doctor")).out).toContain("    gyre cluster copies 3 --policy n=1\n");
  await succeed("namespace", "delete", "cache", "--yes");
  expect(await examine()).toEqual([]);
});

test("a rebalance that is blocked, and then stopped", async () => {
  const { cluster, succeed, examine, idOf } = await start(undefined, ["eu", "eu", "eu", "eu"]);
  cluster.silent.add(3);
  await succeed("cluster", "leave", idOf(2), "--yes");
  await cluster.pass(120_000);
  expect(await examine()).toEqual(
    like(
      /^serious members/,
      new RegExp(`^serious rebalance: The rebalance is blocked.*${idOf(3)}`),
    ),
  );
  await succeed("cluster", "abort");
  cluster.silent.clear();
  await cluster.pass(30_000);
  expect(await examine()).toEqual(like(/^warning rebalance: A rebalance was stopped/));
});

test("a cluster that waits for its nodes", async () => {
  const cluster = new DistantCluster(["eu", "us"], 2, { bootstrapExpect: 3 });
  for (const node of cluster.live.nodes) node.start();
  await cluster.pass(10_000);
  const platform = Object.assign(createFakePlatform(), { clock: cluster.clock });
  platform.servers.set(cluster.live.url, cluster.live.server);
  expect(await cluster.settle(platform.run("doctor"))).toBe(1);
  expect(platform.outText()).toMatch(/^SERIOUS \(formation\) .* 2 of 3 storage nodes have joined/);
});

const FOUNDERS = { join: [], founders: ["http://127.0.0.1:1", "http://127.0.0.1:2"] };
const WAITS =
  /^This node serves nothing, and is waiting for founders: http:\S+:2 cannot be reached/;
const UNJOINED: [string, Partial<NodeConfig>, string, RegExp][] = [
  ["waits for a founder", FOUNDERS, "", WAITS],
  ["also requires a token", { ...FOUNDERS, loopbackOnly: false }, "", WAITS],
  ["cannot know the given token", FOUNDERS, `gyre_${"0".repeat(16)}_${"a".repeat(43)}`, WAITS],
  [
    "requires a token and finds nothing to join",
    { join: ["http://127.0.0.1:2"], loopbackOnly: false },
    "",
    /^This node is not ready: no layout yet: It finds no working member: http:\S+:2 /,
  ],
];

test.each(UNJOINED)("a node that %s is examined", async (_, config, token, problem) => {
  const cluster = new DistantCluster(["eu"], 2, config);
  cluster.live.nodes[0]?.start();
  await cluster.pass(1_000);
  const environment = { GYRE_TOKEN: token };
  const platform = Object.assign(createFakePlatform(), { clock: cluster.clock, environment });
  platform.servers.set(cluster.live.url, cluster.live.server);
  expect(await cluster.settle(platform.run("doctor", "--json"))).toBe(1);
  const { findings } = JSON.parse(platform.outText()) as { findings: Finding[] };
  expect(findings.map((finding) => finding.problem)).toEqual(like(problem));
});

test("a ready node still asks for a token", async () => {
  const { run, environment } = await start();
  environment["GYRE_TOKEN"] = "";
  expect((await run("doctor")).err).toContain("requires an access token");
});

test.each([
  ["--ignore", "backups", 'Cannot ignore "backups", want any of formation, '],
  ["--ignore", "backup,", 'Cannot ignore ""'],
  ["--backup-within", "1", 'Cannot use --backup-within "1"'],
])("%s %s is refused", async (flag, value, message) => {
  const platform = createFakePlatform();
  expect(await platform.run("doctor", flag, value)).toBe(2);
  expect(platform.errText()).toContain(message);
});
