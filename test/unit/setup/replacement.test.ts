/** `gyre setup --replace` on a machine in memory. `npm run campaign -- setup` replaces real ones. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import {
  ADMISSION_DUE,
  HAS_MEMBER_ADDRESS,
  NOT_ADMITTED,
  NOT_IN_LAYOUT,
} from "../../../src/core/text/admission-text.ts";
import { OPTIONS_FILE, REPLACE_DROP_IN } from "../../../src/setup/paths.ts";
import { createFakeHost, expectRefusal, type FakeHost } from "../../support/cli-machine.ts";

const TOKEN = readFileSync(
  new URL("../../fixtures/golden/join-token.txt", import.meta.url),
  "utf8",
);
const REPLACE = ["--join-token", "token", "--replace", "10.0.0.3"];
const WITHDRAWN = "systemctl disable --now gyre";
const RELOAD = "systemctl daemon-reload";

/** `asked` has GYRE_REPLACE at each start of the node. */
function newMachine(...reasons: (string | null)[]): { host: FakeHost; asked: unknown[] } {
  const host = createFakeHost("10.0.0.3");
  host.write("token", TOKEN);
  host.reasons = reasons;
  const asked: unknown[] = [];
  const { run } = host.machine;
  host.machine.run = (command) => {
    if (/^systemctl (?:re)?start/.test(command.join(" ")))
      asked.push(/^Environment=GYRE_REPLACE=(.*)/m.exec(host.text(REPLACE_DROP_IN))?.[1]);
    return run(command);
  };
  return { host, asked };
}

test.each([[[]], [["--cores", "2"]]])(
  "with %j the node asks once, and setup waits until it is a member",
  async (flags) => {
    const absent = "waiting for founders: 10.0.0.1 cannot be reached";
    const { host, asked } = newMachine(absent, NOT_IN_LAYOUT, ADMISSION_DUE, null);
    expect(await host.setup(...REPLACE, ...flags)).toBe(0);
    expect([asked, host.reasons, host.unitState]).toEqual([["10.0.0.3"], [null], "active"]);
    expect(host.platform.errText()).toContain("has replaced 10.0.0.3");
    expect([host.text(REPLACE_DROP_IN), host.commands.at(-1)]).toEqual(["", RELOAD]);
    expect(await host.setup()).toBe(0);
    expect(host.starts).toBe(1);
  },
);

test.each([
  ["the old machine is up", `${NOT_ADMITTED}that node is not down`, 1],
  ["the cluster does not decide", ADMISSION_DUE, 3],
])("if %s, no node is left that could replace it later", async (_, reason, code) => {
  const { host } = newMachine(reason);
  expect(await host.setup(...REPLACE)).toBe(code);
  expect(host.commands.slice(-2)).toEqual([WITHDRAWN, RELOAD]);
  expect([host.text(REPLACE_DROP_IN), host.unitState]).toEqual(["", "inactive"]);
  expect(host.platform.errText()).not.toMatch(/keeps (?:asking|trying)/);
  host.write("/var/lib/gyre/identity.json", "{}");
  host.reasons = [NOT_IN_LAYOUT, null];
  expect(await host.setup(...REPLACE)).toBe(0);
  expect(host.platform.errText()).toContain("has replaced");
});

test("Ctrl-C withdraws the request", async () => {
  const { host } = newMachine(NOT_IN_LAYOUT, NOT_IN_LAYOUT, null);
  const { run } = host.machine;
  host.machine.run = (command) => {
    for (const listener of host.platform.stopListeners) listener("SIGINT");
    return run(command);
  };
  expect(await host.setup(...REPLACE)).toBe(1);
  expect(host.commands).toContain(WITHDRAWN);
});

test.each([
  [[], undefined],
  [REPLACE, "10.0.0.3"],
])("a killed setup leaves a request that expires, and setup %j ends it", async (flags, next) => {
  const { host, asked } = newMachine(NOT_IN_LAYOUT, null);
  const { run } = host.machine;
  const killed = Promise.withResolvers<void>();
  host.machine.run = (command) => {
    const result = run(command);
    if (asked.length === 0) return result;
    killed.resolve();
    return new Promise(() => undefined);
  };
  void host.setup(...REPLACE);
  await killed.promise;
  expect(host.text(REPLACE_DROP_IN)).toMatch(/^RuntimeMaxSec=\d+\nRestart=no$/m);
  const asking = [...host.platform.stored.keys()].filter((path) =>
    host.text(path).includes("GYRE_REPLACE"),
  );
  expect(asking).toEqual([expect.stringMatching(/^\/run\//)]);
  host.machine.run = run;
  host.reasons = [null];
  expect(await host.setup(...flags)).toBe(0);
  expect(asked).toEqual(["10.0.0.3", next]);
  expect([host.text(REPLACE_DROP_IN), host.unitState]).toEqual(["", "active"]);
});

test("a GYRE_REPLACE of the operator's, which would name another machine, is refused", async () => {
  const { host } = newMachine(null);
  expect(await host.setup("--join-token", "token")).toBe(0);
  host.unitState = "inactive";
  host.write(OPTIONS_FILE, `${host.text(OPTIONS_FILE)}GYRE_REPLACE=10.0.0.2\n`);
  await expectRefusal(host, () => host.setup(...REPLACE), "sets GYRE_REPLACE");
});

test("a member is left alone, and one that was stopped claims no replacement", async () => {
  const { host } = newMachine(null);
  expect(await host.setup("--join-token", "token")).toBe(0);
  host.write("/var/lib/gyre/identity.json", "{}");
  for (const reason of ["the disk of the data directory fails", null]) {
    host.reasons = [reason];
    await expectRefusal(host, () => host.setup(...REPLACE), "a member already");
  }
  host.unitState = "inactive";
  expect(await host.setup(...REPLACE)).toBe(0);
  expect(host.platform.errText()).not.toContain("has replaced");
});

test("without the flag, a member's address replaces nothing, and setup names the flag", async () => {
  const { host, asked } = newMachine(`${NOT_ADMITTED}${HAS_MEMBER_ADDRESS} 0a0a0a0a`);
  expect(await host.setup("--join-token", "token")).toBe(1);
  expect([asked, host.unitState]).toEqual([[undefined], "active"]);
  expect(host.platform.errText()).toContain("gyre setup --replace 10.0.0.3");
  host.reasons.push(NOT_IN_LAYOUT, null);
  expect(await host.setup("--replace", "10.0.0.3")).toBe(0);
  expect(asked).toEqual([undefined, "10.0.0.3"]);
});

test("bad flags and a dry run change nothing", async () => {
  const { host } = newMachine(null);
  const refuses = (cause: string, ...args: string[]) =>
    expectRefusal(host, () => host.setup(...args), cause);
  await refuses("does not go with --peers", "--peers", "10.0.0.3", "--replace", "10.0.0.3");
  for (const name of ["", "a\nGYRE_DATA=/"])
    await refuses("--replace", "--join-token", "token", "--replace", name);
  expect(await host.setup(...REPLACE, "--dry-run")).toBe(0);
  expect([host.commands, host.installed]).toEqual([[], []]);
  host.links = {};
  await refuses("does not run systemd", ...REPLACE);
});
