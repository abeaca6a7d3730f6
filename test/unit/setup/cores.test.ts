/** `gyre setup --cores`. `npm run campaign -- setup` has real machines. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { encodeMachine } from "../../../src/offline/machine-directory.ts";
import { readVariables } from "../../../src/setup/options-file.ts";
import {
  CORES_DROP_IN,
  DATA_DIRECTORY as DATA,
  OPTIONS_FILE,
  SECRET_FILE,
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

/** A machine that has run with this many members, or with 0 as a single node. */
async function running(cores: number): Promise<FakeHost> {
  const host = createFourCores();
  expect(await host.setup(...FIRST, ...(cores > 0 ? ["--cores", `${cores}`] : []))).toBe(0);
  host.write(`${DATA}/identity.json`, "{}");
  if (cores > 0) host.write(`${DATA}/machine.json`, encodeMachine({ label: "m", cores }));
  return host;
}

describe("--cores", () => {
  test("is not the default, and setup ends with what the machine could use", async () => {
    const host = await running(0);
    expect(optionsOf(host)).not.toHaveProperty("GYRE_CORES");
    expect(host.platform.stored.has(CORES_DROP_IN)).toBe(false);
    expect(host.platform.errText()).toMatch(
      /one of this machine's 4 cores.*--cores all.*rebalance.*\n$/,
    );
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

  test("does not restart several members as one node", async () => {
    const host = await running(2);
    host.write(OPTIONS_FILE, host.text(OPTIONS_FILE).replace("GYRE_CORES=2\n", ""));
    await expectRefusal(host, () => host.setup(), "Give --cores 2 to keep them");
  });
});
