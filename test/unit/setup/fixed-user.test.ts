/** Conversions on a model of the two directories and their mounts. `npm run campaign -- systemd` runs them under systemd. */
import { describe, expect, test } from "bun:test";
import {
  BIND_UNIT,
  DATA_DIRECTORY as DATA,
  DISK_DROP_IN,
  HOLD_DROP_IN,
  OPTIONS_FILE,
  PRIVATE_DIRECTORY as PRIVATE,
  SECRET_FILE,
  userDropIn,
  WAIT_UNIT,
} from "../../../src/setup/paths.ts";
import { UNITS } from "../../../src/setup/units.ts";
import { createFakeHost, expectRefusal } from "../../support/cli-machine.ts";

const UNIT = "/etc/systemd/system/gyre.service";
const ABOVE = "/var/lib/private";
const FIRST = ["--peers", "10.0.0.1", "--region", "eu"];

interface Directory {
  readonly inode: bigint;
  readonly names: readonly string[];
}
const NODE: Directory = { inode: 1n, names: ["gyre.db"] };
/** What a start without the disk has left under the mount point. */
const STRAY: Directory = { inode: 2n, names: ["gyre.db"] };
const EMPTY: Directory = { inode: 3n, names: ["lost+found"] };

/** A machine that 0.4.0 has set up. */
class OldMachine {
  readonly host = createFakeHost();
  readonly directories = new Map<string, Directory>();
  readonly mounts = new Map<string, Directory>();
  hasLink = true;
  owner = 62_000;
  /** Setup is interrupted after this many more changes. */
  changesLeft = Number.POSITIVE_INFINITY;
  readonly #fstab: string | null;

  /** `fstab` is the mount point of the data disk in that file, or else in a script. */
  constructor(fstab: string | null, isListed = true) {
    this.#fstab = fstab;
    const isOwnDisk = fstab === DATA || fstab === PRIVATE;
    this.directories.set("/var/lib", EMPTY).set(PRIVATE, isOwnDisk ? STRAY : NODE);
    if (fstab !== null && isListed)
      this.host.write("/etc/fstab", `#x /var/lib y\nLABEL=d\t${fstab}/ ext4 nofail\n`);
    this.host.write(UNIT, UNITS["gyre.service"].replace("/run/credentials/%n", "%d"));
    this.host.write(OPTIONS_FILE, "GYRE_REGION=eu\n");
    this.host.write(SECRET_FILE, "ab".repeat(32));
    this.reboot();
    this.#fakeReads();
    this.#fakeChanges();
  }

  has(path: string): boolean {
    return this.host.platform.stored.has(path);
  }

  at(path: string): Directory | undefined {
    return this.mounts.get(this.#real(path)) ?? this.directories.get(this.#real(path));
  }

  reboot(): void {
    this.mounts.clear();
    if (this.#fstab !== null) this.mounts.set(this.#real(this.#fstab), NODE);
    if (this.has(BIND_UNIT) && !this.hasLink) this.mounts.set(DATA, NODE);
    this.host.platform.stored.delete("/run/gyre-restart-due");
    this.host.unitState = this.has(HOLD_DROP_IN) ? "inactive" : "active";
  }

  #real(path: string): string {
    return (this.hasLink ? path.replace(DATA, PRIVATE) : path).replace(/\/\.$/, "");
  }

  #fakeReads(): void {
    const {
      machine,
      platform: { files },
    } = this.host;
    const { realPath, list, readText } = { ...machine, ...files };
    machine.realPath = async (path) => (this.at(path) ? this.#real(path) : await realPath(path));
    machine.inspect = (path) => {
      const link = { userId: 0, device: 1n, inode: 9n, link: "private/gyre" };
      const found = this.at(path);
      return Promise.resolve(
        path === DATA && this.hasLink
          ? link
          : found && { userId: this.owner, device: 1n, inode: found.inode },
      );
    };
    files.list = async (path) =>
      this.at(path)?.names.map((name) => ({ name, isFolder: false })) ?? (await list(path));
    files.readText = async (path) =>
      path === "/proc/self/mounts"
        ? [...this.mounts.keys()].map((point) => `d ${point} ext4\n`).join("")
        : await readText(path);
  }

  #fakeChanges(): void {
    const {
      machine,
      platform: { files },
    } = this.host;
    const { install, run, remove } = { ...machine, ...files };
    const change = async <T>(act: () => T | Promise<T>): Promise<T> => {
      if (this.changesLeft-- <= 0) throw new Error("interrupted");
      return await act();
    };
    const move = (act: () => unknown): Promise<void> =>
      change(() => {
        expect(this.host.unitState).toBe("inactive");
        act();
      });
    machine.install = (file) => change(() => install(file));
    machine.installDirectory = (path) => move(() => this.directories.set(path, EMPTY));
    machine.rename = (from, to) =>
      move(() => this.directories.set(to, this.directories.get(from) ?? EMPTY).delete(from));
    files.remove = (path) =>
      path === DATA
        ? move(() => Object.assign(this, { hasLink: false }))
        : change(() => remove(path));
    machine.run = async (command) => {
      const [program, verb = "", from = "", to = ""] = command;
      if (program === "mount") await move(() => this.mounts.set(to, this.at(from) ?? EMPTY));
      if (program === "umount") await move(() => this.mounts.delete(from));
      return /reload|stop|start/.test(verb) ? change(() => run(command)) : run(command);
    };
  }
}

describe.each([
  ["the system's disk", null, true, []],
  ["a disk mounted through the link", DATA, true, [DATA]],
  ["a disk mounted at the private directory", PRIVATE, true, [PRIVATE, DATA]],
  ["a disk that a script mounts there", PRIVATE, false, [PRIVATE, DATA]],
  // Setup once took its own bind unit for a missing disk here.
  ["a disk above the private directory", ABOVE, true, [ABOVE, DATA]],
])("data of 0.4.0 on %s", (_name, fstab, isListed, mounted) => {
  test.each([false, true])(
    "is converted, wherever setup is interrupted (reboot: %j)",
    async (reboots) => {
      for (let changes = 0; ; changes++) {
        const old = new OldMachine(fstab, isListed);
        old.changesLeft = changes;
        const code = await old.host.setup();
        if (reboots) old.reboot();
        // A unit that can start has the node's data, and the kind of user that fits the directory.
        if (!old.has(HOLD_DROP_IN))
          expect([old.at(DATA), old.hasLink]).toEqual([NODE, !old.has(userDropIn("gyre"))]);
        if (old.has(BIND_UNIT) || old.has(DISK_DROP_IN)) expect(old.has(WAIT_UNIT)).toBe(true);
        old.changesLeft = Number.POSITIVE_INFINITY;
        expect([await old.host.setup(), old.host.unitState]).toEqual([0, "active"]);
        expect([old.at(DATA), old.hasLink, [...old.mounts.keys()]]).toEqual([
          NODE,
          false,
          [...mounted],
        ]);
        expect([old.has(HOLD_DROP_IN), old.has(DISK_DROP_IN)]).toEqual([false, fstab !== null]);
        old.reboot();
        const { starts } = old.host;
        expect([old.at(DATA), await old.host.setup(), old.host.starts]).toEqual([NODE, 0, starts]);
        if (code !== 0) continue;
        expect(changes).toBeGreaterThan(12);
        return;
      }
    },
  );
});

describe("a node that 0.5.0 has converted with a bind unit", () => {
  const OWN_LINE = "After=unlock.service\n";
  const waitFor = (name: string) =>
    `Requires=gyre-disk@${name}.service\nAfter=gyre-disk@${name}.service\n`;

  async function converted(): Promise<OldMachine> {
    const old = new OldMachine(PRIVATE, false);
    expect(await old.host.setup()).toBe(0);
    old.host.platform.stored.delete(WAIT_UNIT);
    old.host.write(
      BIND_UNIT,
      `# Written by \`gyre setup\`, which found the node's disk at ${PRIVATE}. Delete this file if you mount it at ${DATA}.\n` +
        `[Unit]\nAssertPathIsMountPoint=${PRIVATE}\n${OWN_LINE}\n[Mount]\nWhat=${PRIVATE}\nWhere=${DATA}\nType=none\nOptions=bind,nofail\n`,
    );
    old.host.write(
      DISK_DROP_IN,
      `[Unit]\nRequiresMountsFor="${DATA}"\nAssertPathIsMountPoint=${DATA}\n`,
    );
    return old;
  }

  test.each([true, false])(
    "learns to wait for its disk, and keeps the operator's lines (bound at boot: %j)",
    async (isBound) => {
      const old = await converted();
      const { host } = old;
      if (!isBound) old.mounts.delete(DATA);
      const starts = host.starts + (isBound ? 0 : 1);
      expect([await host.setup(), old.at(DATA), host.starts]).toEqual([0, NODE, starts]);
      expect(host.text(WAIT_UNIT)).toBe(UNITS["gyre-disk@.service"]);
      expect(host.text(DISK_DROP_IN)).toContain(waitFor("var-lib-gyre"));
      const bind = host.text(BIND_UNIT);
      expect(bind).toContain(`[Unit]\n${waitFor("var-lib-private-gyre")}`);
      expect(bind).toContain(OWN_LINE);
      expect([await host.setup(), host.text(BIND_UNIT)]).toEqual([0, bind]);
    },
  );

  test("is refused without its disk, or with stray files where that belongs", async () => {
    const old = await converted();
    old.mounts.clear();
    await expectRefusal(old.host, () => old.host.setup(), `expects a disk at ${PRIVATE},`);
    old.mounts.set(PRIVATE, NODE);
    old.directories.set(DATA, STRAY);
    await expectRefusal(old.host, () => old.host.setup(), "has too");
  });
});

test("a mount unit of the operator's is neither changed nor taken for setup's", async () => {
  const old = new OldMachine(null);
  expect(await old.host.setup()).toBe(0);
  const unit = `[Unit]\nAssertPathIsMountPoint=/mnt\n[Mount]\nWhat=/mnt/gyre\nWhere=${DATA}\n`;
  old.host.write(BIND_UNIT, unit);
  await expectRefusal(old.host, () => old.host.setup(), `expects a disk at ${DATA},`);
  old.mounts.set(DATA, NODE);
  expect([await old.host.setup(), old.host.text(BIND_UNIT)]).toEqual([0, unit]);
});

test("the fixed user takes over the id of the dynamic one", async () => {
  const { host } = new OldMachine(null);
  expect(await host.setup()).toBe(0);
  expect(host.commands.join("\n")).toMatch(/useradd --system --uid 62000 .* gyre$/m);
});

test.each([DATA, PRIVATE])(
  "a disk that is missing at %s is refused, before and after the conversion",
  async (point) => {
    const old = new OldMachine(point);
    for (let round = 0; round < 2; round++) {
      old.mounts.clear();
      await expectRefusal(old.host, () => old.host.setup(), "expects a disk at /var/lib/");
      old.reboot();
      expect(await old.host.setup()).toBe(0);
    }
  },
);

test("data that an incomplete uninstall has left gets no new secret, and no empty node beside it", async () => {
  const old = new OldMachine(null);
  const { host } = old;
  old.hasLink = false;
  for (const path of [SECRET_FILE, OPTIONS_FILE]) host.platform.stored.delete(path);
  await expectRefusal(host, () => host.setup(...FIRST), `the node that ${PRIVATE} belongs to`);
  host.write(SECRET_FILE, "ab".repeat(32));
  old.mounts.set(DATA, EMPTY);
  await expectRefusal(host, () => host.setup(...FIRST), "is an empty disk");
  old.mounts.set(DATA, STRAY);
  await expectRefusal(host, () => host.setup(...FIRST), "has too");
  old.mounts.clear();
  expect([await host.setup(...FIRST), old.at(DATA)]).toEqual([0, NODE]);
});

test.each([
  "DynamicUser=yes",
  "StateDirectory=other",
  `BindPaths=/mnt/d:${PRIVATE}`,
  `Environment=GYRE_DATA=${PRIVATE}`,
])("a drop-in with %s keeps the node as it is, with a warning", async (line) => {
  const old = new OldMachine(null);
  old.host.write(`${UNIT}.d/override.conf`, `[Service]\n${line}\n`);
  expect([await old.host.setup(), old.hasLink, old.has(userDropIn("gyre"))]).toEqual([
    0,
    true,
    false,
  ]);
  expect(old.host.platform.errText()).toMatch(/Warning: .*override\.conf/);
});

test("a conversion that a drop-in had put off succeeds later", async () => {
  const old = new OldMachine(DATA);
  old.host.write(`${UNIT}.d/override.conf`, "[Service]\nDynamicUser=yes\n");
  expect(await old.host.setup()).toBe(0);
  old.host.platform.stored.delete(`${UNIT}.d/override.conf`);
  expect([await old.host.setup(), [...old.mounts.keys()], old.has(BIND_UNIT)]).toEqual([
    0,
    [DATA],
    false,
  ]);
  expect(old.host.platform.errText()).not.toContain("does not list");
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

test("an empty directory behind the link is taken for a missing disk, which nothing need list", async () => {
  const old = new OldMachine(null);
  old.directories.set(PRIVATE, EMPTY);
  await expectRefusal(old.host, () => old.host.setup(), "If the node has a disk, mount it");
  old.mounts.set(PRIVATE, NODE);
  expect([await old.host.setup(), old.at(DATA)]).toEqual([0, NODE]);
  expect(old.host.platform.errText()).toContain(`does not list ${PRIVATE}`);
});

test("data that belongs to nobody, as under systemd 257, is handed over", async () => {
  const old = new OldMachine(null);
  old.owner = 65_534;
  expect(await old.host.setup()).toBe(0);
  expect(old.host.commands).toContain(`chown 0:0 ${PRIVATE}`);
  expect(old.host.commands.join()).not.toContain("--uid");
});

test("a node that 0.4.0 left to the operator's own service on systemd 249 gets no second one", async () => {
  const host = createFakeHost();
  host.systemdVersion = 245;
  expect(await host.setup(...FIRST)).toBe(0);
  host.systemdVersion = 249;
  host.write(`${DATA}/identity.json`, "{}");
  expect([await host.setup(), host.commands]).toEqual([0, []]);
  host.write(UNIT, UNITS["gyre.service"]);
  expect([await host.setup(), host.starts]).toEqual([0, 1]);
});
