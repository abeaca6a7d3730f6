/** An import from a fake Redis. redis.platform.slow.test.ts has the cases that need a real one. */
import { beforeEach, describe, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";
import { FakeRedis } from "./fake-redis.ts";

const ADDRESS = "redis://127.0.0.1:6379";
const ALLOW_HASH = ["--allow-loss", "types"];
const REPLICA = ["role:slave", "master_host:primary", "master_port:6380"];
const LINKED = [...REPLICA, "master_link_status:up", "master_last_io_seconds_ago:10"];
const CUT_OFF = [...REPLICA, "master_link_status:down", "master_link_down_since_seconds:7"];

let platform: FakePlatform;
let world: HttpWorld;
let redis: FakeRedis;

beforeEach(async () => {
  world = await createHttpWorld();
  redis = new FakeRedis();
  redis.keys
    .set("a", { value: "1", expiresMs: 4e12 })
    .set("b", { value: "2" })
    .set("c", { value: "3" })
    .set("gone", { value: "4" })
    .set("hash", {});
  platform = createFakePlatform();
  platform.servers.set(ORIGIN, serverOf(world));
  platform.sources.connectRedis = redis.connect;
});

const summary = () => JSON.parse(platform.outText());

test("a replica in sync gives its strings with their expiry, and what is left out is named", async () => {
  redis.info["replication"] = LINKED;
  redis.info["keyspace"] = ["db0:keys=5", "db3:keys=1"];
  redis.before = (command) => command === "GET gone" && redis.keys.delete("gone");
  expect(await platform.run("import", ADDRESS)).toBe(1);
  expect(platform.errText()).toMatch(
    /deleted.*"gone"\n.*type hash.*\nwarning: database 3.*\n3 items/,
  );
  await platform.run("export", "-");
  expect(
    platform
      .outText()
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line)),
  ).toEqual([
    { key: "a", value: "1", expiration: 4e9 },
    { key: "b", value: "2" },
    { key: "c", value: "3" },
  ]);
});

test.each([
  ["types", () => redis.keys.set("hash", {})],
  ["databases", () => Object.assign(redis.info, { keyspace: ["db0:keys=4", "db3:keys=1"] })],
  ["databases", () => redis.replies.set("INFO", new Error("NOPERM"))],
  ["other-nodes", () => Object.assign(redis.info, { cluster: ["cluster_enabled:1"] })],
])("the loss of %s gives exit code 1 unless that one is allowed", async (loss, arrange) => {
  redis.keys.delete("hash");
  redis.before = (command) => command === "GET gone" && redis.keys.delete("gone");
  expect(await platform.run("import", ADDRESS)).toBe(0);
  arrange();
  expect(await platform.run("import", ADDRESS, "--dry-run")).toBe(1);
  expect(await platform.run("import", ADDRESS, "--allow-loss", "queue")).toBe(1);
  expect(platform.errText()).toContain(`--allow-loss queue,${loss}\n`);
  expect(await platform.run("import", ADDRESS, "--allow-loss", `queue,${loss}`)).toBe(0);
});

describe("a replica", () => {
  test.each([
    ["whose link is down", CUT_OFF, "primary:6380 for 7 s"],
    [
      "that never synced",
      [...REPLICA, "master_link_status:down", "master_link_down_since_seconds:-1"],
      "not in sync",
    ],
    [
      "whose primary is silent",
      [...REPLICA, "master_link_status:up", "master_last_io_seconds_ago:31"],
      "for 31 s",
    ],
  ])("%s is refused", async (_, replication, reason) => {
    redis.info["replication"] = replication;
    expect(await platform.run("import", ADDRESS)).toBe(1);
    expect(platform.errText()).toContain(reason);
    expect(platform.errText()).toContain("--allow-stale");
    expect(world.store.puts).toEqual([]);
  });

  test.each([
    ["while values are read", "GET c", 2],
    ["on a last page without strings", "TYPE hash", 4],
  ])("that is cut off %s fails the import, and gives no more values", async (_, when, imported) => {
    redis.before = (command) => {
      if (command === when) redis.info["replication"] = CUT_OFF;
    };
    expect(await platform.run("import", ADDRESS, "--json")).toBe(1);
    expect(summary()).toMatchObject({ imported, failed: 1 });
  });

  test("that is cut off is read with --allow-stale and one warning", async () => {
    let seconds = 0;
    redis.before = () => {
      redis.info["replication"] = CUT_OFF.with(-1, `master_link_down_since_seconds:${seconds++}`);
    };
    expect(await platform.run("import", ADDRESS, "--allow-stale", ...ALLOW_HASH, "--json")).toBe(0);
    expect(summary()).toMatchObject({
      imported: 4,
      warnings: [expect.stringContaining("cut off")],
    });
  });

  test("that refuses INFO needs --allow-stale", async () => {
    redis.replies.set("INFO", new Error("NOPERM")).set("HELLO", ["role", "replica"]);
    const command = ["import", ADDRESS, "--allow-loss", "types,databases", "--json"];
    expect(await platform.run(...command)).toBe(1);
    expect(world.store.puts).toEqual([]);
    expect(await platform.run(...command, "--allow-stale")).toBe(0);
    expect(summary().warnings).toContainEqual(expect.stringContaining("may be cut off"));
  });
});

test.each(["redis_mode", "server_mode"])(
  "a Sentinel with %s is named with its primaries, although it refuses the login too",
  async (field) => {
    redis.info["server"] = [`${field}:sentinel`];
    redis.info["sentinel"] = ["master0:name=main,status=ok,address=127.0.0.1:6380,slaves=1"];
    platform.environment["GYRE_SOURCE_SECRET"] = "password of the primary";
    expect(await platform.run("import", `${ADDRESS}/1`)).toBe(1);
    expect(platform.errText()).toMatch(/Sentinel.*127\.0\.0\.1:6380 \(main\)/);
  },
);

test.each([
  ["first", 0],
  ["second", 1],
])("after a lost connection, the run id %s gives the exit code %d", async (runId, code) => {
  redis.before = (command) => {
    if (command !== "SCAN 2") return;
    redis.before = () => undefined;
    redis.info["server"] = [`run_id:${runId}`];
    throw new Error("Connection is closed.");
  };
  expect(await platform.run("import", ADDRESS, ...ALLOW_HASH)).toBe(code);
});

test.each([
  [`${ADDRESS} --source-cert-file client.pem`, "rediss://"],
  ["rediss://127.0.0.1 --source-key-file client.pem", "without --source-cert-file"],
  ["rediss://127.0.0.1 --source-cert-file other.pem", "no readable file"],
])("`%s` is a usage error", async (line, reason) => {
  await platform.files.writeText("client.pem", "text");
  expect(await platform.run("import", ...line.split(" "))).toBe(2);
  expect(platform.errText()).toContain(reason);
});
