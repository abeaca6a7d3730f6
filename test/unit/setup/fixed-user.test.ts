/** Setup on a model of the two data directories and their mounts. `npm run campaign -- systemd` has real ones. */
import { describe, expect, test } from "bun:test";
import {
  BIND_UNIT,
  DATA_DIRECTORY as DATA,
  DISK_DROP_IN,
  OPTIONS_FILE,
  PRIVATE_DIRECTORY as PRIVATE,
  SECRET_FILE,
  userDropIn,
  WAIT_UNIT,
} from "../../../src/setup/paths.ts";
import { UNITS } from "../../../src/setup/units.ts";
import { createFakeHost, expectRefusal } from "../../support/cli-machine.ts";

const UNIT = "/etc/systemd/system/gyre.service";
const FIRST = ["--peers", "10.0.0.1", "--region", "eu"];

type Directory = readonly string[];
const NODE: Directory = ["gyre.db"];
/** What a start without the disk has left under the mount point. */
const STRAY: Directory = ["identity.json"];
const EMPTY: Directory = ["lost+found", ".gitignore"];

/** A running node whose unit has a dynamic user, with its data on the system's disk. */
class Installed {
  readonly host = createFakeHost();
  readonly directories = new Map([["/var/lib", EMPTY]]).set(PRIVATE, NODE);
  readonly mounts = new Map<string, Directory>();
  /** The target of a link at DATA. */
  link: string | undefined = "private/gyre";

  constructor() {
    const { host } = this;
    host.write(UNIT, UNITS["gyre.service"].replace("/run/credentials/%n", "%d"));
    host.write(OPTIONS_FILE, "GYRE_REGION=eu\n");
    host.write(SECRET_FILE, "ab".repeat(32));
    host.unitState = "active";
    const { machine } = host;
    const { files } = host.platform;
    const { realPath, list, readLossyText } = { ...machine, ...files };
    machine.realPath = async (path) => (this.#at(path) ? this.#real(path) : await realPath(path));
    machine.inspect = (path) =>
      Promise.resolve(path === DATA && this.link ? { link: this.link } : this.#at(path) && {});
    files.list = async (path) =>
      this.#at(path)?.map((name) => ({ name, isFolder: false })) ?? (await list(path));
    files.readLossyText = async (path) =>
      path === "/proc/self/mounts"
        ? [...this.mounts.keys()].map((point) => `d ${point} ext4\n`).join("")
        : await readLossyText(path);
  }

  /** Gives it the fixed user, and DATA as a real directory. */
  convert(data: Directory): this {
    this.link = undefined;
    this.directories.set(DATA, data).delete(PRIVATE);
    this.host.write(userDropIn("gyre"), UNITS["gyre-user.conf"]);
    return this;
  }

  has(path: string): boolean {
    return this.host.platform.stored.has(path);
  }

  refuses(cause: string, ...flags: string[]): Promise<void> {
    return expectRefusal(this.host, () => this.host.setup(...flags), cause);
  }

  #at(path: string): Directory | undefined {
    return this.mounts.get(this.#real(path)) ?? this.directories.get(this.#real(path));
  }

  #real(path: string): string {
    return this.link === undefined ? path : path.replace(DATA, PRIVATE);
  }
}

describe("a node with a dynamic user", () => {
  test("is upgraded with a warning, and both services keep their users", async () => {
    const old = new Installed();
    const { host } = old;
    expect([await host.setup(), host.text(UNIT), host.starts]).toEqual([
      0,
      UNITS["gyre.service"],
      1,
    ]);
    expect([userDropIn("gyre"), userDropIn("gyre-backup")].filter((path) => old.has(path))).toEqual(
      [],
    );
    expect(host.commands.join()).not.toContain("useradd");
    expect(host.platform.errText()).toMatch(/Warning: .*#a-node-with-a-dynamic-user/);
  });

  test("gets the fixed users once the operator has moved its data", async () => {
    const old = new Installed();
    old.link = undefined;
    old.directories.set(DATA, NODE).delete(PRIVATE);
    expect(await old.host.setup()).toBe(0);
    expect([old.has(userDropIn("gyre")), old.has(userDropIn("gyre-backup"))]).toEqual([true, true]);
  });

  test.each([DATA, PRIVATE])("needs the disk that /etc/fstab lists at %s", async (point) => {
    const old = new Installed();
    old.directories.set(PRIVATE, STRAY);
    old.host.write("/etc/fstab", `#x /var/lib y\nLABEL=d\t${point}/ ext4 nofail\n`);
    await old.refuses(`expects a disk at ${point},`);
    old.mounts.set(PRIVATE, NODE);
    expect([await old.host.setup(), old.has(WAIT_UNIT)]).toEqual([0, true]);
    expect(old.host.text(DISK_DROP_IN)).toContain(`AssertPathIsMountPoint=${PRIVATE}\n`);
    expect(old.host.platform.errText()).not.toContain("does not list");
  });

  test("is taken to miss its disk if the directory is empty, although nothing lists one", async () => {
    const old = new Installed();
    old.directories.set(PRIVATE, EMPTY);
    await old.refuses("If the node has a disk, mount it");
    old.mounts.set(PRIVATE, NODE);
    expect(await old.host.setup()).toBe(0);
    expect(old.host.platform.errText()).toContain(`does not list ${PRIVATE}`);
  });

  test("is refused with the fixed user's drop-in, which would keep it from starting", async () => {
    const old = new Installed();
    old.host.write(userDropIn("gyre"), UNITS["gyre-user.conf"]);
    await old.refuses("Delete that file, or move the data");
  });
});

test("a link to another place is refused", async () => {
  const old = new Installed();
  old.link = "/mnt/gyre";
  await old.refuses("Replace the link with a directory");
});

test.each([
  ["/etc/systemd/system/gyre@.service", "run `gyre setup --cores N` of version 0.8.0 once"],
  ["/etc/gyre/adoption.json", "run `gyre setup` of version 0.8.0 once"],
  [`${UNIT}.d/10-setup-unfinished.conf`, "run `gyre setup` of version 0.8.0 once"],
])("a machine with %s gets no empty node", async (path, advice) => {
  const host = createFakeHost();
  host.write(path, "");
  await expectRefusal(host, () => host.setup(...FIRST), advice);
  host.write(OPTIONS_FILE, "GYRE_REGION=eu\n");
  host.write(SECRET_FILE, "ab".repeat(32));
  for (const flags of [[], ["--cores", "2"], ["--dry-run"]])
    await expectRefusal(host, () => host.setup(...flags), advice);
});

describe("a node that 0.8.0 has converted", () => {
  const BIND =
    `# Written by \`gyre setup\`, which found the node's disk at ${PRIVATE}. Delete this file if you mount it at ${DATA}.\n` +
    "[Unit]\nRequires=gyre-disk@var-lib-private-gyre.service\nAfter=gyre-disk@var-lib-private-gyre.service\n" +
    `AssertPathIsMountPoint=${PRIVATE}\n\n[Mount]\nWhat=${PRIVATE}\nWhere=${DATA}\nType=none\nOptions=bind,nofail\n`;

  test("keeps its bind unit, and is refused without the disk or the bind mount", async () => {
    const old = new Installed().convert(STRAY);
    old.host.write(BIND_UNIT, BIND);
    await old.refuses(`expects a disk at ${PRIVATE},`);
    old.mounts.set(PRIVATE, NODE);
    await old.refuses(`systemctl start ${DATA}`);
    old.mounts.set(DATA, NODE);
    expect([await old.host.setup(), old.host.text(BIND_UNIT)]).toEqual([0, BIND]);
    expect(old.host.text(WAIT_UNIT)).toBe(UNITS["gyre-disk@.service"]);
    expect(old.host.platform.errText()).not.toContain("Warning");
  });

  test.each([
    [EMPTY, "has none"],
    [STRAY, "has too"],
  ])("is refused if its disk is no longer bound, and leaves %j", async (data, cause) => {
    const old = new Installed().convert(data);
    old.mounts.set(PRIVATE, NODE);
    await old.refuses(cause);
  });

  test("may have stray files where its disk was, and still needs that disk", async () => {
    const old = new Installed().convert(EMPTY);
    old.directories.set(PRIVATE, STRAY);
    old.host.write("/etc/fstab", `LABEL=d ${DATA} ext4 nofail\n`);
    await old.refuses(`expects a disk at ${DATA},`);
    old.mounts.set(DATA, NODE);
    expect(await old.host.setup()).toBe(0);
  });
});

test("a mount unit of the operator's is neither changed nor taken for setup's", async () => {
  const old = new Installed().convert(EMPTY);
  const unit = `[Unit]\nAssertPathIsMountPoint=/mnt\n[Mount]\nWhat=/mnt/gyre\nWhere=${DATA}\n`;
  old.host.write(BIND_UNIT, unit);
  await old.refuses(`expects a disk at ${DATA},`);
  old.mounts.set(DATA, NODE);
  expect([await old.host.setup(), old.host.text(BIND_UNIT)]).toEqual([0, unit]);
});

test("data that an incomplete uninstall has left gets no new secret, and no empty node beside it", async () => {
  const old = new Installed();
  const { host } = old;
  old.link = undefined;
  for (const path of [SECRET_FILE, OPTIONS_FILE]) host.platform.stored.delete(path);
  await old.refuses(`the node that ${PRIVATE} belongs to`, ...FIRST);
  host.write(SECRET_FILE, "ab".repeat(32));
  await old.refuses("has none", ...FIRST);
  old.mounts.set(DATA, EMPTY);
  await old.refuses("has none", ...FIRST);
  old.mounts.set(DATA, STRAY);
  await old.refuses("has too", ...FIRST);
});

test.each([
  "DynamicUser=yes",
  "StateDirectory=other",
  `BindPaths=/mnt/d:${PRIVATE}`,
  `Environment=GYRE_DATA=${PRIVATE}`,
])("a drop-in with %s keeps the node's user as it is, with a warning", async (line) => {
  const host = createFakeHost();
  host.write(`${UNIT}.d/override.conf`, `[Service]\n${line}\n`);
  expect([await host.setup(...FIRST), host.platform.stored.has(userDropIn("gyre"))]).toEqual([
    0,
    false,
  ]);
  expect(host.platform.errText()).toMatch(/Warning: .*override\.conf/);
});

test("the dynamic user of a running backup service does not pass for its account", async () => {
  const host = createFakeHost();
  const { run } = host.machine;
  host.machine.run = async (command) =>
    command.join(" ") === "getent passwd gyre-backup"
      ? { isOk: true, output: "" }
      : await run(command);
  expect(await host.setup(...FIRST)).toBe(0);
  expect(host.commands.join("\n")).toMatch(
    /^env SYSTEMD_NSS_DYNAMIC_BYPASS=1 useradd .* gyre-backup$/m,
  );
});

test("the unit depends on the disk of GYRE_DATA, also if /etc/fstab lacks it", async () => {
  const host = createFakeHost();
  host.write(`${UNIT}.d/data.conf`, '[Service]\nEnvironment="GYRE_DATA=/mnt/my disk/gyre"\n');
  host.write(
    "/proc/self/mounts",
    "a / ext4\nb /mnt/my\\040disk ext4\nc /mnt/my ext4\nd /mnt ext4\n",
  );
  expect(await host.setup(...FIRST)).toBe(0);
  expect(host.text(DISK_DROP_IN)).toContain(
    'RequiresMountsFor="/mnt/my disk"\nAssertPathIsMountPoint=/mnt/my disk\n',
  );
  expect(host.platform.errText()).toContain("/etc/fstab does not list /mnt/my disk");
  host.write("/proc/self/mounts", "a / ext4\n");
  await expectRefusal(host, () => host.setup(), "expects a disk at /mnt/my disk");
});

test("a node that runs from the operator's own service on systemd 249 gets no second one", async () => {
  const host = createFakeHost();
  host.systemdVersion = 245;
  expect(await host.setup(...FIRST)).toBe(0);
  host.systemdVersion = 249;
  host.write(`${DATA}/identity.json`, "{}");
  expect([await host.setup(), host.commands]).toEqual([0, []]);
  host.write(UNIT, UNITS["gyre.service"]);
  expect([await host.setup(), host.starts]).toEqual([0, 1]);
});
