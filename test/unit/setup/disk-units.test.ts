/** What systemd makes of the units, in its test mode, which plans a boot and starts nothing. */
import { afterAll, describe, expect, test } from "bun:test";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { diskDropIn } from "../../../src/setup/disk-units.ts";
import { UNITS } from "../../../src/setup/units.ts";
import { temporaryDirectory } from "../../support/sqlite-drivers.ts";

const SYSTEMD = "/lib/systemd/systemd";
const hasSystemd = existsSync(SYSTEMD);
const WAIT = UNITS["gyre-disk@.service"];
/** Ordered as zfs-mount.service is. */
const POOL =
  "[Unit]\nDefaultDependencies=no\nBefore=local-fs.target\n[Service]\nType=oneshot\nExecStart=/bin/true\n";
const directory = temporaryDirectory();

afterAll(() => directory.remove());

/** The settings of each unit after systemd has loaded it. */
function planBoot(disk: string): (unit: string, setting: string) => string[] {
  const files = {
    "boot.target": "[Unit]\nWants=gyre.service pool.service\n",
    "pool.service": POOL,
    "gyre.service": UNITS["gyre.service"],
    "gyre-disk@.service": WAIT,
    "gyre.service.d/10-user.conf": UNITS["gyre-user.conf"],
    "gyre.service.d/10-disk.conf": diskDropIn(disk),
  };
  for (const [name, text] of Object.entries(files)) {
    const path = join(directory.path, name);
    mkdirSync(dirname(path), { recursive: true });
    chmodSync(dirname(path), 0o755);
    writeFileSync(path, text);
  }
  // The test mode refuses root.
  const asNobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"];
  const command = [SYSTEMD, "--test", "--system", "--no-pager", "--unit=boot.target"];
  const [program = "", ...flags] = process.getuid?.() === 0 ? [...asNobody, ...command] : command;
  const { stdout, stderr } = spawnSync(program, flags, {
    encoding: "utf8",
    maxBuffer: 2 ** 26,
    env: {
      PATH: process.env["PATH"],
      SYSTEMD_UNIT_PATH: `${directory.path}:/lib/systemd/system`,
      SYSTEMD_GENERATOR_PATH: join(directory.path, "none"),
    },
  });
  expect(stderr.split("\n").filter((line) => /gyre(?:-disk@|\.)|cycle/.test(line))).toEqual([]);
  const units = stdout.split(/^\t(?:->|→) Unit /m);
  return (unit, setting) => {
    const text = units.find((each) => each.startsWith(`${unit}:\n`)) ?? "";
    const lines = text.matchAll(new RegExp(`^\\t+${setting}: (.*?)(?: \\([a-z -]+\\))?$`, "gm"));
    return Array.from(lines, ([, value = ""]) => value);
  };
}

describe.skipIf(!hasSystemd)("under systemd", () => {
  test.each(["/var/lib/gyre", "/.my-disk/5% é$HOME"])(
    "the node waits for a disk at %s, and for a service that mounts it",
    (disk) => {
      const valuesOf = planBoot(disk);
      const comesAfter = (unit: string, other: string, seen = new Set<string>()): boolean =>
        unit === other ||
        (!seen.has(unit) &&
          valuesOf(unit, "After").some((each) => comesAfter(each, other, seen.add(unit))));
      const unit = "gyre.service";
      const wait = valuesOf(unit, "Requires").find((each) => each.startsWith("gyre-disk@")) ?? "";
      expect(valuesOf(wait, "Description")).toEqual([`Wait for Gyre's disk at ${disk}`]);
      expect(valuesOf(wait, "RequiresMountsFor")).toEqual([disk]);
      // Otherwise an automatic restart would not run it again.
      expect(valuesOf(wait, "RemainAfterExit")).toEqual(["no"]);
      expect([comesAfter(unit, wait), comesAfter(unit, "pool.service")]).toEqual([true, true]);
    },
  );

  test("the wait ends once there is a mount point, and no sooner", async () => {
    const script = /^ExecStart=:\/bin\/sh -c '(.*)' sh %f$/m.exec(WAIT)?.[1] ?? "exit 1";
    const path = join(directory.path, "the disk");
    // `sleep` reports each round, and a link to /proc stands in for the mount.
    const child = spawn("sh", ["-c", `sleep() { echo round; read _; }; ${script}`, "sh", path]);
    const exit = once(child, "exit");
    let output = "";
    for await (const text of child.stdout) {
      output += text;
      if (!output.endsWith("round\n")) continue;
      if (output.endsWith("round\nround\n")) symlinkSync("/proc", path);
      child.stdin.write("\n");
    }
    expect(output).toBe(`No disk is mounted at ${path} yet\nround\nround\n`);
    expect((await exit)[0]).toBe(0);
  });
});
