/** `gyre setup` on a machine in memory. `npm run campaign -- setup` runs it on real ones. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { ADMISSION_DUE } from "../../../src/core/text/admission-text.ts";
import { readVariables } from "../../../src/setup/options-file.ts";
import { HTTPS_DROP_IN } from "../../../src/setup/paths.ts";
import { createFakeHost, expectRefusal, type FakeHost } from "../../support/cli-machine.ts";
import { commandsUntilPut, pageBlocks } from "../../support/harness/production-page.ts";

const FIRST = ["--peers", "10.0.0.1,10.0.0.2,10.0.0.3", "--region", "eu"];
const HTTPS = ["--https-cert", "cert 1", "--https-key", "key 1"];
const FOUNDERS = "http://10.0.0.1:7071,http://10.0.0.2:7071,http://10.0.0.3:7071";
const SECRET_FILE = "/etc/gyre/cluster-secret";
const OPTIONS_FILE = "/etc/gyre/gyre.env";
const UNIT = "/etc/systemd/system/gyre.service";
const PROGRAM = "/usr/local/bin/gyre";
const SECRET = "ab".repeat(32);

const fileText = (path: string) =>
  readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");
const TOKEN = fileText("test/fixtures/golden/join-token.txt");
const optionsOf = (host: FakeHost) => readVariables(host.text(OPTIONS_FILE));

function join(host: FakeHost, token: string, ...args: string[]): Promise<number> {
  host.platform.stdinBytes = new TextEncoder().encode(token);
  return host.setup("--join-token", "-", ...args);
}

describe("the first machine", () => {
  test("gets a label with --machine, which a later run keeps", async () => {
    const host = createFakeHost();
    expect(await host.setup(...FIRST, "--machine", "db1")).toBe(0);
    expect(await host.setup()).toBe(0);
    expect(optionsOf(host)).toMatchObject({ GYRE_MACHINE: "db1" });
  });

  test("gets the program, the secret, the options and the units of deploy/", async () => {
    const host = createFakeHost();
    host.systemdVersion = 249;
    expect(await host.setup(...FIRST, ...HTTPS)).toBe(0);
    expect(optionsOf(host)).toEqual({
      GYRE_REGION: "eu",
      GYRE_ZONE: "node-1",
      GYRE_PEER_TLS: "auto",
      GYRE_FOUNDERS: FOUNDERS,
      GYRE_ADVERTISE_PEER: "http://10.0.0.1:7071",
      GYRE_PEER_LISTEN: "10.0.0.1:7071",
      GYRE_HEALTH_LISTEN: "10.0.0.1:7072",
    });
    expect(host.text(UNIT)).toBe(fileText("deploy/gyre.service"));
    expect(host.text(`${UNIT}.d/10-user.conf`)).toBe(fileText("deploy/gyre-user.conf"));
    expect(host.text(`${UNIT}.d/https.conf`)).toBe(fileText("deploy/gyre-https.conf"));
    expect(host.text("/etc/systemd/system/gyre-backup.service")).toBe(
      fileText("deploy/gyre-backup.service"),
    );
    expect(host.installed.slice(0, 4)).toMatchObject([
      { path: PROGRAM, mode: 0o755 },
      { path: SECRET_FILE, mode: 0o600, isExclusive: true },
      { path: "/etc/gyre/https/fullchain.pem", mode: 0o640, group: "gyre-https" },
      { path: "/etc/gyre/https/privkey.pem", mode: 0o640, group: "gyre-https" },
    ]);
    expect(host.commands).toContain("systemctl enable gyre");
    expect(host.platform.errText()).toContain("serves clients at https://10.0.0.1:7443");
  });

  test("prints the join token of the golden file, and the secret nowhere else", async () => {
    const host = createFakeHost();
    host.write(SECRET_FILE, `${SECRET}\n`);
    expect(await host.setup(...FIRST)).toBe(0);
    expect(await host.setup("--print-join-token")).toBe(0);
    expect(await host.setup()).toBe(0);
    expect(host.platform.outText()).toBe(TOKEN + TOKEN);
    const elsewhere = [host.platform.errText(), host.commands, host.installed];
    expect(JSON.stringify(elsewhere)).not.toContain(SECRET.slice(0, 16));
  });

  test("--dry-run needs no root, shows the changes, and makes none", async () => {
    const host = createFakeHost();
    host.machine.isRoot = false;
    expect(await host.setup(...FIRST, ...HTTPS, "--dry-run")).toBe(0);
    expect([[...host.platform.stored.keys()], host.commands]).toEqual([["/release/gyre"], []]);
    for (const part of [`write ${SECRET_FILE}`, "GYRE_ZONE=node-1", "groupadd", "restart"])
      expect(host.platform.outText()).toContain(part);
    expect(host.platform.outText()).not.toMatch(/gyre_join|cdcdcd/);
    await expectRefusal(host, () => host.setup(...FIRST), "Only root");
  });

  test.each([
    [[], "give --peers on the first machine"],
    [["--peers", "10.0.0.1"], "Missing --region"],
    [[...FIRST, "--zone", "A"], 'Cannot use --zone "A"'],
    [[...FIRST, "--zone", "a\nGYRE_DATA=/"], "Cannot use --zone"],
    [[...FIRST, "--machine", "a\nGYRE_DATA=/"], "Cannot use --machine"],
    [[...FIRST, "--https-cert", "c"], "Give both"],
    [[...FIRST, "--join-token", "-"], "does not go with --peers"],
    [[...FIRST, "--address", "10.0.0.9"], "This machine has 10.0.0.1"],
    [[...FIRST, "--address", "127.0.0.1"], "other machines cannot reach it"],
  ])("refuses %j", async (args, cause) => {
    const host = createFakeHost();
    await expectRefusal(host, () => host.setup(...args), cause);
  });

  test("refuses a port in use, a host name that is no zone, and Deno", async () => {
    const host = createFakeHost();
    const refuses = (cause: string) => expectRefusal(host, () => host.setup(...FIRST), cause);
    host.platform.isPortFree = (_host, port) => Promise.resolve(port !== 7071);
    await refuses("Cannot listen on port 7071 of 10.0.0.1");
    host.machine.hostName = "localhost.localdomain";
    await refuses("give --zone");
    Object.assign(host.platform, { runtime: "deno" });
    await refuses("Deno");
  });

  test("warns of a certificate for another machine", async () => {
    const host = createFakeHost();
    host.machine.readCertificate = () =>
      Promise.resolve({ cert: "c", key: "k", names: "IP Address:10.0.0.2", url: null });
    expect(await host.setup(...FIRST, ...HTTPS)).toBe(0);
    const lastLine = host.platform.errText().trimEnd().split("\n").at(-1);
    expect(lastLine).toMatch(/is for IP Address:10.0.0.2, .* https:..10.0.0.1:7443/);
    expect(host.platform.errText()).not.toContain("serves clients at");
  });
});

describe("addresses", () => {
  test.each([
    ["10.0.0.1,10.0.0.300", '"10.0.0.300" in --peers'],
    ["10.0.0.1,10.0.2", '"10.0.2" in --peers'],
    ["10.0.0.1,", '"" in --peers'],
    ["10.0.0.1,0.0.0.0", '"0.0.0.0" in --peers'],
    ["10.0.0.1:70000", "in --peers"],
    ["10.0.0.1,10.0.0.1:7071", "listed twice"],
    ["10.0.0.1,127.0.0.1", "other machines cannot reach it"],
    ["10.0.0.1,typo.example", "does not resolve"],
    ["10.0.0.1,a.example", "list each machine once"],
    ["10.0.0.2,10.0.0.3", "This machine has 10.0.0.1, and so is none of the peers"],
    ["debian,10.0.0.2", "resolves to loopback"],
  ])("--peers %s is refused", async (peers, cause) => {
    const host = createFakeHost();
    host.names = { "a.example": ["10.0.0.1"], debian: ["127.0.0.1"] };
    await expectRefusal(host, () => host.setup("--peers", peers, "--region", "eu"), cause);
  });

  test.each([
    [["FD00:0::1,[fd00::2]:8000"], "http://[fd00::1]:7071", "[fd00::1]:7071", "[::]:7443"],
    [["10.0.0.2,a.example:8000"], "http://a.example:8000", "10.0.0.1:8000", undefined],
    [["127.0.0.1"], "http://127.0.0.1:7071", "127.0.0.1:7071", undefined],
    [["192.0.2.1", "--address", "192.0.2.1"], "http://192.0.2.1:7071", "0.0.0.0:7071", undefined],
  ])("--peers %j advertises %s and listens on %s", async (args, url, listen, httpsListen) => {
    const host = createFakeHost();
    host.machine.addresses = [...host.machine.addresses, "fd00::1"];
    host.names = { "a.example": ["127.0.0.1", "10.0.0.1"] };
    expect(await host.setup("--region", "eu", ...HTTPS, "--peers", ...args)).toBe(0);
    const options = optionsOf(host);
    expect(options).toMatchObject({ GYRE_ADVERTISE_PEER: url, GYRE_PEER_LISTEN: listen });
    expect(options["GYRE_HTTPS_LISTEN"]).toBe(httpsListen);
  });
});

describe("a join token", () => {
  test("gives another machine the secret, the founders and the region, and is not printed", async () => {
    const host = createFakeHost("10.0.0.2");
    expect(await join(host, `\n${TOKEN}more input`)).toBe(0);
    expect(host.text(SECRET_FILE)).toBe(`${SECRET}\n`);
    expect(optionsOf(host)).toMatchObject({
      GYRE_REGION: "eu",
      GYRE_FOUNDERS: FOUNDERS,
      GYRE_PEER_LISTEN: "10.0.0.2:7071",
    });
    expect(host.platform.outText() + host.platform.errText()).not.toContain(SECRET.slice(0, 16));
  });

  test("from a file adds a further node, which must name its address", async () => {
    const host = createFakeHost("10.0.0.4");
    host.write("token", TOKEN);
    host.reasons = [ADMISSION_DUE];
    const args = ["--join-token", "token", "--region", "us"];
    await expectRefusal(host, () => host.setup(...args), "give --address");
    expect(await host.setup(...args, "--address", "10.0.0.4")).toBe(0);
    expect(optionsOf(host)).toMatchObject({ GYRE_REGION: "us", GYRE_FOUNDERS: FOUNDERS });
    expect(host.platform.errText()).toContain("admits it");
  });

  test("adds a machine behind NAT, or by a name that resolves to loopback there", async () => {
    const host = createFakeHost("10.0.0.4");
    host.names = { debian: ["127.0.1.1"] };
    const add = (...args: string[]) => join(host, TOKEN, "--address", ...args);
    await expectRefusal(host, () => add("192.0.2.4"), "add --behind-nat");
    await expectRefusal(host, () => add("typo", "--behind-nat"), "does not resolve");
    await expectRefusal(host, () => add("127.0.1.1", "--behind-nat"), "Cannot use --address");
    await expectRefusal(host, () => join(host, TOKEN, "--behind-nat"), "needs --address");
    for (const args of [["192.0.2.4", "--behind-nat"], ["debian"]]) {
      expect(await add(...args)).toBe(0);
      expect(optionsOf(host)).toMatchObject({
        GYRE_ADVERTISE_PEER: `http://${args[0]}:7071`,
        GYRE_PEER_LISTEN: "0.0.0.0:7071",
      });
    }
  });

  test("carries both secrets of a rotation", async () => {
    const [first, second] = [createFakeHost(), createFakeHost("10.0.0.2")];
    first.write(SECRET_FILE, `${"12".repeat(32)}\n${SECRET}\n`);
    await first.setup(...FIRST);
    expect(await join(second, first.platform.outText())).toBe(0);
    expect(second.text(SECRET_FILE)).toBe(first.text(SECRET_FILE));
  });

  test.each([
    ["it is empty", ""],
    ["incomplete", TOKEN.slice(0, -5)],
    ["was changed", TOKEN.replace("abab", "abac")],
    ["newer version", TOKEN.replace("join1", "join2")],
    ["does not begin with", SECRET],
    ["an access token", `gyre_${"0".repeat(16)}_${SECRET.slice(0, 40)}`],
  ])("is refused with the cause %j", async (cause, token) => {
    const host = createFakeHost();
    await expectRefusal(host, () => join(host, token), cause);
  });

  test.each([
    ["--join-token", "Refusing a join token on the command line"],
    ["--peers", "in --peers"],
    ["--", "Too many operands"],
  ])("is neither taken nor repeated after %s", async (flag, cause) => {
    const host = createFakeHost();
    await expectRefusal(host, () => host.setup(flag, TOKEN.trim()), cause);
  });
});

describe("running again", () => {
  test("changes nothing and leaves the node running, also with a renewed certificate", async () => {
    const host = createFakeHost();
    await host.setup(...FIRST, ...HTTPS);
    host.installed = [];
    expect([await host.setup(...FIRST, ...HTTPS), await host.setup()]).toEqual([0, 0]);
    expect(host.installed).toEqual([]);
    expect(await host.setup("--https-cert", "cert 2", "--https-key", "key 2")).toBe(0);
    expect([host.text("/etc/gyre/https/privkey.pem"), host.starts]).toEqual(["key 2", 1]);
  });

  test("to renew a certificate leaves a stopped node stopped, whatever else is out of date", async () => {
    const host = createFakeHost();
    await host.setup(...FIRST, ...HTTPS);
    host.write(UNIT, "# older");
    Object.assign(host, { unitState: "inactive", commands: ["groupadd --system gyre-https"] });
    expect(await host.setup("--https-cert", "cert 2", "--https-key", "key 2")).toBe(0);
    expect([host.text("/etc/gyre/https/privkey.pem"), host.commands.length]).toEqual(["key 2", 1]);
    expect(host.platform.errText()).toContain("The node is stopped");
  });

  test("changes only the options that are given", async () => {
    const host = createFakeHost();
    await host.setup(...FIRST);
    const edited = `${host.text(OPTIONS_FILE)}# mine\nGYRE_CACHE_BYTES="1GiB"`;
    host.write(OPTIONS_FILE, edited);
    host.machine.hostName = "renamed";
    expect(await host.setup("--region", "us")).toBe(0);
    expect([host.text(OPTIONS_FILE), host.starts]).toEqual([edited.replace("=eu", "=us"), 2]);
  });

  test("upgrades a manual installation, and keeps its options and its unit's text", async () => {
    const host = createFakeHost();
    const options = "GYRE_PEER_LISTEN=10.0.0.1:7071\nGYRE_JOIN=http://10.0.0.2:7071\n";
    host.write(OPTIONS_FILE, options);
    host.write(SECRET_FILE, SECRET);
    host.write(UNIT, "[Service]\nEnvironment=GYRE_DATA=/mnt/gyre\n");
    await expectRefusal(host, () => host.setup(), "settings of your own, in line 2");
    host.write(UNIT, "# edited");
    await expectRefusal(host, () => host.setup(...FIRST), "lacks GYRE_PEER_TLS=auto");
    await expectRefusal(host, () => host.setup("--print-join-token"), "Cannot make a join token");
    expect(await host.setup()).toBe(0);
    const texts = [OPTIONS_FILE, `${UNIT}.old`, PROGRAM].map(host.text);
    expect(texts).toEqual([options, "# edited", "version 1"]);
  });

  test.each([
    ["gyre.service", UNIT],
    ["gyre-backup.service", "/etc/systemd/system/gyre-backup.service"],
    ["gyre-https.conf", HTTPS_DROP_IN],
  ])("replaces a %s with the lines of all released versions", async (name, path) => {
    const released: string[] = JSON.parse(fileText("test/fixtures/released/unit-lines.json"))[name];
    const host = createFakeHost();
    await host.setup(...FIRST, ...HTTPS);
    const today = host.text(path);
    host.write(path, released.join("\n"));
    expect(await host.setup(...FIRST, ...HTTPS)).toBe(0);
    expect(host.text(path)).toBe(today);
    // A new setting is added to that file, and none is ever removed from it.
    const settings = today.replaceAll("/run/credentials/%n/", "%d/").match(/^[^#\n].*/gm);
    expect(settings?.filter((line) => !released.includes(line))).toEqual([]);
  });

  test("never overwrites a secret, and makes none for existing data", async () => {
    const host = createFakeHost();
    host.write("/var/lib/gyre/gyre.db", "rows");
    await expectRefusal(host, () => host.setup(...FIRST), "a new secret would not fit");
    host.write(SECRET_FILE, "12".repeat(32));
    await expectRefusal(host, () => join(host, TOKEN), "another secret");
    host.write(SECRET_FILE, "damaged");
    await expectRefusal(host, () => host.setup(...FIRST), "Cannot use line 1");
    host.platform.stored.delete(SECRET_FILE);
    expect(await join(host, TOKEN)).toBe(0);
    expect(host.text("/var/lib/gyre/gyre.db")).toBe("rows");
  });

  test("corrects a failed first start, with the same secret", async () => {
    const host = createFakeHost();
    host.crash = "Cannot open the data directory";
    expect(await host.setup("--peers", "10.0.0.1,10.0.0.9", "--region", "eu")).toBe(1);
    expect(host.platform.errText()).toContain(host.crash);
    const secret = host.text(SECRET_FILE);
    host.crash = "";
    expect(await host.setup(...FIRST)).toBe(0);
    expect([host.text(SECRET_FILE), optionsOf(host)["GYRE_FOUNDERS"]]).toEqual([secret, FOUNDERS]);
  });

  test("makes the restart that an interrupted upgrade still owes", async () => {
    const host = createFakeHost();
    await host.setup(...FIRST);
    host.write("/release/gyre", "version 2");
    host.unwritable = "/etc/systemd/system/gyre-backup.service";
    host.platform.stored.delete(host.unwritable);
    expect([await host.setup(), host.starts]).toEqual([1, 1]);
    host.unwritable = "";
    expect([await host.setup(), host.starts]).toEqual([0, 2]);
  });
});

test.each([
  [0, "waiting for founders: http://10.0.0.2:7071 cannot be reached (ECONNREFUSED)"],
  [1, "waiting for founders: http://10.0.0.2:7071 cannot be reached (another cluster secret)"],
  [1, "waiting for founders: http://10.0.0.2:7071 has another list"],
  [3, "not in the layout yet"],
])("it exits with %i and the node's reason: %s", async (code, reason) => {
  const host = createFakeHost();
  host.reasons = ["no layout yet", reason];
  expect(await host.setup(...FIRST)).toBe(code);
  expect(host.platform.errText()).toContain(reason);
});

test.each(["does not run systemd", "this machine has 245"])(
  "it prints the command to run, and installs no unit: %s",
  async (cause) => {
    const host = createFakeHost();
    host.systemdVersion = 245;
    if (!cause.includes("245")) host.links = {};
    expect(await host.setup(...FIRST, ...HTTPS)).toBe(0);
    expect([host.commands, host.platform.stored.has(UNIT)]).toEqual([[], false]);
    expect(host.platform.errText()).toContain(cause);
    expect(host.platform.errText()).toMatch(
      /^ {2}env GYRE_DATA=\S+ GYRE_CLUSTER_SECRET_FILE=\S+ GYRE_HTTPS_CERT=.*GYRE_FOUNDERS=.* \S+gyre serve$/m,
    );
  },
);

describe("from the npm package", () => {
  function hostWith(root: string): FakeHost {
    const host = createFakeHost();
    host.machine.program = { kind: "package", root, command: ["/usr/bin/node", `${root}node.js`] };
    return host;
  }

  test("it installs a script that runs the package, unless npm has linked it there", async () => {
    const host = hostWith("/opt/my gyre/");
    expect(await host.setup(...FIRST)).toBe(0);
    expect(host.text(PROGRAM)).toBe(`#!/bin/sh\nexec /usr/bin/node '/opt/my gyre/node.js' "$@"\n`);
    const linked = hostWith("/opt/gyre/");
    linked.links[PROGRAM] = "/opt/gyre/bin/gyre.mjs";
    expect([await linked.setup(...FIRST), linked.platform.stored.has(PROGRAM)]).toEqual([0, false]);
  });

  test("it refuses a place that the unit cannot read", async () => {
    const host = hostWith("/tmp/npx/gyre/");
    await expectRefusal(host, () => host.setup(...FIRST), "the unit hides");
  });
});

test("the page needs at most ten commands until its put, and its setups are valid", async () => {
  const commands = commandsUntilPut(pageBlocks());
  expect(commands.length).toBeLessThanOrEqual(10);
  const setups = commands.filter(({ line }) => line.startsWith("./gyre setup "));
  expect(setups.map(({ address }) => address)).toEqual(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
  for (const { address, line } of setups) {
    const host = createFakeHost(address);
    host.write("join-token", TOKEN);
    expect(await host.setup(...line.replace(/ > .*/, "").split(/ +/).slice(2))).toBe(0);
  }
});
