/** `gyre setup --cores`, also on a machine that runs the template of 0.5.0. `npm run campaign -- setup` has real ones. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { encodeMachine } from "../../../src/offline/machine-directory.ts";
import { readVariables } from "../../../src/setup/options-file.ts";
import {
  ADOPTION_DROP_IN,
  ADOPTION_FILE,
  CORES_DROP_IN,
  DATA_DIRECTORY as DATA,
  OPTIONS_FILE,
  SECRET_FILE,
  TEMPLATE_UNIT,
  UNIT_DIRECTORY,
} from "../../../src/setup/paths.ts";
import { createFakeHost, expectRefusal, type FakeHost } from "../../support/cli-machine.ts";

const FIRST = ["--peers", "10.0.0.1,10.0.0.2,10.0.0.3", "--region", "eu"];
const fileText = (path: string) =>
  readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");
const optionsOf = (host: FakeHost) => readVariables(host.text(OPTIONS_FILE));

function createFourCores(): FakeHost {
  const host = createFakeHost();
  host.platform.usableCores = () => 4;
  return host;
}

/** Answers `/v1/cluster` and `/readyz` at this port. */
function serve(host: FakeHost, port: number, knowsStripes: readonly boolean[]): void {
  const nodes = knowsStripes.map((knows, index) => ({
    id: String(index).repeat(32),
    ...(knows && { knowsStripes: true }),
  }));
  host.platform.servers.set(`http://127.0.0.1:${port}`, () =>
    Promise.resolve(Response.json({ nodes })),
  );
}

/** A machine that has run with this many members, or with 0 as a single node. */
async function running(cores: number): Promise<FakeHost> {
  const host = createFourCores();
  expect(await host.setup(...FIRST, ...(cores > 0 ? ["--cores", `${cores}`] : []))).toBe(0);
  host.write(`${DATA}/identity.json`, "{}");
  if (cores > 0) host.write(`${DATA}/machine.json`, encodeMachine({ label: "m", cores }));
  serve(host, 7070, [true, true]);
  return host;
}

describe("--cores", () => {
  test("is not the default, and setup ends with what the machine could use", async () => {
    const host = await running(0);
    expect(optionsOf(host)).not.toHaveProperty("GYRE_CORES");
    expect(host.platform.stored.has(CORES_DROP_IN)).toBe(false);
    expect(host.platform.errText()).toMatch(/one of this machine's 4 cores.*--cores all.*\n$/);
  });

  test("is in the command for the other machines, with HTTPS", async () => {
    const host = createFourCores();
    host.reasons = ["waiting for founders: http://10.0.0.2:7071 cannot be reached"];
    const https = ["--https-cert", "cert", "--https-key", "key"];
    expect(await host.setup(...FIRST, ...https, "--cores", "all")).toBe(0);
    expect(host.platform.errText()).toContain("--cores 4 --https-cert FILE --https-key FILE\n");
    expect(host.platform.errText()).toMatch(/restart it\nThe join token/);
  });

  test("installs the drop-in, names the ports, and is kept by a later run", async () => {
    const host = await running(3);
    expect(await host.setup()).toBe(0);
    expect([optionsOf(host)["GYRE_CORES"], host.starts]).toEqual(["3", 1]);
    expect(host.text(CORES_DROP_IN)).toBe(fileText("deploy/gyre-cores.conf"));
    expect(host.platform.errText()).toContain("between the machines: 7071, 7171, 7271\n");
    expect(host.platform.errText()).not.toContain("cluster plan");
  });

  test.each([
    ["", "4"],
    ["CPUQuota=250%", "2"],
    ["CPUQuota=50%", "1"],
    ["MemoryMax=2G", "3"],
    ["MemoryHigh=2%", "2"],
    ["MemoryMax=infinity", "4"],
    ["MemoryMax=1.2.3G", "4"],
  ])("all is stored as a number, within the unit's limit %j", async (line, cores) => {
    const host = createFourCores();
    host.write(`${UNIT_DIRECTORY}/gyre.service.d/quota.conf`, `[Service]\n${line}\n`);
    expect(await host.setup(...FIRST, "--cores", "all")).toBe(0);
    expect(optionsOf(host)["GYRE_CORES"]).toBe(cores);
  });

  test("all drains no running member for a lack of memory", async () => {
    const host = await running(3);
    host.platform.usableMemoryBytes = () => 1024 ** 3;
    expect(await host.setup("--cores", "all")).toBe(0);
    expect(optionsOf(host)["GYRE_CORES"]).toBe("3");
  });

  test.each(["0", "65", "two", "2\nGYRE_DATA=/"])("refuses %j", async (cores) => {
    const host = createFourCores();
    await expectRefusal(host, () => host.setup(...FIRST, "--cores", cores), "Cannot use --cores");
  });

  test.each([
    [0, 2, "cluster apply PLAN"],
    [2, 4, "token in GYRE_TOKEN:\n  gyre cluster ring --wait"],
    [4, 2, `gyre status --members --cluster-secret-file ${SECRET_FILE}`],
  ])("from %i to %i restarts the node, and names the next step", async (before, after, next) => {
    const host = await running(before);
    expect(await host.setup("--cores", `${after}`)).toBe(0);
    expect([optionsOf(host)["GYRE_CORES"], host.starts]).toEqual([`${after}`, 2]);
    expect(host.platform.errText()).toContain(next);
  });

  test("checks the ports of new members, and not those that the node has", async () => {
    const host = await running(2);
    const own = [7070, 7071, 7072, 7170, 7171, 7270];
    host.platform.isPortFree = (_, port) => Promise.resolve(![...own, 7371].includes(port));
    await expectRefusal(host, () => host.setup("--cores", "4"), "7371 of 10.0.0.1, for member 3");
    expect(await host.setup("--cores", "3")).toBe(0);
  });

  test("leaves the node running while a member is too old", async () => {
    const host = await running(0);
    serve(host, 7070, [true, false]);
    await expectRefusal(host, () => host.setup("--cores", "2"), "not known of 11111111.");
  });

  test("does not restart several members as one node", async () => {
    const host = await running(2);
    host.write(OPTIONS_FILE, host.text(OPTIONS_FILE).replace("GYRE_CORES=2\n", ""));
    await expectRefusal(host, () => host.setup(), "Give --cores 2 to keep them");
  });
});

const INSTANCES = ["01", "02", "03"];
const MEMBERS = [DATA, `${DATA}/members/1`, `${DATA}/members/2`];

/** Three nodes of the template. With a dynamic user, their directories are private, and links lead there. */
class TemplateMachine {
  readonly host = createFourCores();
  readonly stored = this.host.platform.stored;
  readonly links = new Set<string>();
  readonly active = new Set(INSTANCES.map((instance) => `gyre@${instance}`));
  /** Setup is interrupted after this many more changes. */
  changesLeft = Number.POSITIVE_INFINITY;

  constructor(isDynamic = false) {
    const { host } = this;
    host.machine.hostName = "db1.example";
    host.write(TEMPLATE_UNIT, fileText("deploy/gyre.service"));
    host.write(
      `${TEMPLATE_UNIT}.d/one-a-core.conf`,
      fileText("test/fixtures/released/one-a-core.conf"),
    );
    host.write(OPTIONS_FILE, "PRIVATE_ADDRESS=10.0.0.1\nGYRE_REGION=eu\nGYRE_PEER_TLS=auto\n");
    host.write(SECRET_FILE, "ab".repeat(32));
    for (const instance of INSTANCES) {
      host.write(`/var/lib/${isDynamic ? "private/" : ""}gyre-${instance}/identity.json`, instance);
      if (isDynamic) this.links.add(`${DATA}-${instance}`);
    }
    serve(host, 7101, [true]);
    this.#fake();
  }

  identities(directories: readonly string[]): string[] {
    return directories.map((directory) => this.host.text(`${directory}/identity.json`));
  }

  #fake(): void {
    const { machine, platform } = this.host;
    const { install, run, inspect, remove } = { ...machine, ...platform.files };
    const change = async <T>(act: () => T | Promise<T>): Promise<T> => {
      if (this.changesLeft-- <= 0) throw new Error("interrupted");
      return await act();
    };
    const link = { userId: 0, device: 1n, inode: 9n, link: "private" };
    machine.inspect = async (path) => (this.links.has(path) ? link : await inspect(path));
    machine.install = (file) => change(() => install(file));
    platform.files.remove = (path) =>
      change(() => (this.links.delete(path) ? undefined : remove(path)));
    machine.rename = (from, to) =>
      change(() => {
        for (const [path, content] of [...this.stored]) {
          if (path !== from && !path.startsWith(`${from}/`)) continue;
          this.stored.delete(path);
          this.stored.set(to + path.slice(from.length), content);
        }
      });
    machine.run = async (command) => {
      const [, verb, unit = ""] = command;
      if (verb === "is-active" && unit.includes("@"))
        return { isOk: true, output: this.active.has(unit) ? "active" : "inactive" };
      if (verb === "disable") await change(() => command.map((each) => this.active.delete(each)));
      return await run(command);
    };
  }
}

describe("the nodes of the template", () => {
  test("become members with their data, addresses and share, and a later run changes nothing", async () => {
    const old = new TemplateMachine();
    const { host } = old;
    host.write("/etc/gyre/02.env", "GYRE_WEIGHT=2\n");
    host.platform.isPortFree = (_, port) => Promise.resolve(port === 7104);
    expect(await host.setup("--cores", "3")).toBe(0);
    expect(old.identities(MEMBERS)).toEqual(INSTANCES);
    expect(optionsOf(host)).toMatchObject({
      GYRE_CORES: "3",
      GYRE_MACHINE: "db1",
      GYRE_ZONE: "db1",
      GYRE_WEIGHT: "4",
      GYRE_LISTEN: "127.0.0.1:7101",
      GYRE_ADVERTISE_PEER: "http://10.0.0.1:8101",
    });
    expect(host.platform.errText()).toContain("between the machines: 8101, 8102, 8103\n");
    expect(host.platform.errText()).toContain("gyre cluster plan --url http://127.0.0.1:7101");
    expect([old.active.size, await host.setup(), host.starts]).toEqual([0, 0, 1]);
  });

  test.each([false, true])(
    "never start without their data, wherever setup is interrupted (dynamic user: %p)",
    async (isDynamic) => {
      for (let changes = 0; ; changes++) {
        const old = new TemplateMachine(isDynamic);
        const { host, stored } = old;
        const options = host.text(OPTIONS_FILE);
        old.changesLeft = changes;
        if ((await host.setup("--cores", "3")) === 0) {
          expect(changes).toBeGreaterThan(12);
          return;
        }
        if (old.active.size > 0 || stored.has(TEMPLATE_UNIT))
          expect([host.text(OPTIONS_FILE), old.identities([DATA])]).toEqual([options, [""]]);
        else if (!stored.has(ADOPTION_DROP_IN) || !stored.has(ADOPTION_FILE))
          expect([old.identities(MEMBERS), optionsOf(host)["GYRE_CORES"]]).toEqual([
            INSTANCES,
            "3",
          ]);
        old.changesLeft = Number.POSITIVE_INFINITY;
        const isRecorded = stored.has(ADOPTION_FILE);
        expect(await host.setup(...(isRecorded ? [] : ["--cores", "3"]))).toBe(0);
        expect([old.identities(MEMBERS), old.links.size]).toEqual([INSTANCES, 0]);
        expect(optionsOf(host)).toMatchObject({ GYRE_CORES: "3", GYRE_MEMBER_PORT_STEP: "1" });
        expect(
          [TEMPLATE_UNIT, ADOPTION_DROP_IN, ADOPTION_FILE].filter((path) => stored.has(path)),
        ).toEqual([]);
      }
    },
  );

  test.each<[string, (old: TemplateMachine) => unknown]>([
    ["gyre@02 is not running", ({ active }) => active.delete("gyre@02")],
    ["not known of 00000000", ({ host }) => serve(host, 7101, [false])],
    ["differ in GYRE_ROLE", ({ host }) => host.write("/etc/gyre/03.env", "GYRE_ROLE=gateway")],
    ["keeps its data in /mnt/a", ({ host }) => host.write("/etc/gyre/02.env", "GYRE_DATA=/mnt/a")],
    ["gyre-02 is a disk", ({ host }) => host.write("/etc/fstab", `d ${DATA}-02 ext4 nofail\n`)],
    [`${DATA} is in use`, ({ host }) => host.write(`${DATA}/gyre.db`, "")],
    ["gyre.service.d/own.conf", ({ host }) => host.write(`${TEMPLATE_UNIT}.d/own.conf`, "Nice=1")],
    [
      "port 7104",
      ({ host }) => Object.assign(host.platform, { isPortFree: () => Promise.resolve(false) }),
    ],
  ])("are left running: %s", async (cause, prepare) => {
    const old = new TemplateMachine();
    prepare(old);
    await expectRefusal(old.host, () => old.host.setup("--cores", "3"), cause);
  });

  test("need --cores, and a member each", async () => {
    const { host } = new TemplateMachine();
    await expectRefusal(host, () => host.setup(), "give their number in --cores");
    await expectRefusal(host, () => host.setup("--cores", "2"), "give --cores 3");
  });
});
