/**
 * The machine 10.0.0.1: Debian 12 under QEMU's software emulation, with a real systemd and Docker. Its only network is
 * the bridge of `Machines`, which has no route out. Its disks ignore fsync, so it shows nothing about durability.
 */
import assert from "node:assert/strict";
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { shellLine } from "../../../src/program/remote/command-line.ts";
import { ADDRESSES, type Machines, type Result, SESSION } from "../setup/machines.ts";

const BUILD = join(import.meta.dirname, "build-guest.sh");
const CACHE = resolve(import.meta.dirname, "../../../.cache/guest");
/** The installed system, from which every guest gets its disk. */
export const TREE = join(CACHE, "tree");
const DATA_DISK = "virtio-blk-pci,drive=data,addr=9";
const KERNEL_FLAGS = "root=/dev/vda rw net.ifnames=0 mitigations=off no_timer_check quiet";
/** Emulation is some twenty times slower than the machine. */
const TIMEOUT_MS = 900_000;

/** The installed system is kept until its script changes. */
export function buildGuest(): void {
  const marker = join(CACHE, createHash("sha256").update(readFileSync(BUILD)).digest("hex"));
  if (existsSync(marker)) return;
  rmSync(CACHE, { recursive: true, force: true });
  mkdirSync(CACHE, { recursive: true });
  execFileSync("bash", [BUILD, TREE], { stdio: ["ignore", "ignore", "inherit"] });
  writeFileSync(marker, "");
}

export class Guest {
  readonly #enter: readonly string[];
  readonly #directory: string;
  #qemu: ChildProcess | undefined;

  /** Makes fresh disks. The guest sees the folder `payload` at /opt/payload. */
  constructor(machines: Machines, payload: string) {
    this.#enter = machines.enterBridge;
    this.#directory = machines.homeOf(ADDRESSES[0]);
    mkdirSync(this.#directory);
    const prepare = `mkdir -p "$1/opt/payload"; mount --bind "$2" "$1/opt/payload"
      mkfs.ext4 -q -d "$1" "$3/root.img" 8G; truncate --size 4G "$3/data.img"
      ip tuntap add guest mode tap; ip link set guest master switch up; ip address add 10.0.0.254/24 dev switch`;
    const shell = ["bash", "-ec", prepare, "prepare", TREE, payload, this.#directory];
    execFileSync("nsenter", [...this.#enter, "unshare", "--mount", ...shell]);
  }

  /** Shuts a running guest down first. Returns when it takes commands. */
  async boot(disk: "with-disk" | "without-disk", kernelFlags = ""): Promise<void> {
    console.log(`Booting ${disk}\n`);
    if (this.#qemu !== undefined) {
      this.run("systemctl poweroff");
      await once(this.#qemu, "exit", { signal: AbortSignal.timeout(TIMEOUT_MS) });
      this.#ssh(["-O", "exit"]);
    }
    const drive = (id: string) =>
      `id=${id},file=${this.#directory}/${id}.img,format=raw,if=none,cache=unsafe`;
    const command = [
      ..."qemu-system-x86_64 -accel tcg -cpu Nehalem -m 3072 -nodefaults -display none -monitor stdio".split(
        " ",
      ),
      ...["-kernel", join(TREE, "vmlinuz"), "-initrd", join(TREE, "initrd.img")],
      ...["-append", `${KERNEL_FLAGS} ${kernelFlags}`],
      ...["-drive", drive("root"), "-device", "virtio-blk-pci,drive=root", "-drive", drive("data")],
      ...(disk === "with-disk" ? ["-device", DATA_DISK] : []),
      ...["-netdev", "tap,id=net,ifname=guest,script=no,downscript=no"],
      ...["-device", "virtio-net-pci,netdev=net,romfile=", "-device", "virtio-rng-pci"],
    ];
    const qemu = spawn("nsenter", [...this.#enter, ...command], {
      stdio: ["pipe", "ignore", "inherit"],
    });
    this.#qemu = qemu;
    const endMs = performance.now() + TIMEOUT_MS;
    while (this.run("true").status !== 0) {
      assert.ok(qemu.exitCode === null && performance.now() < endMs, "The guest did not boot");
      await sleep(2_000);
    }
  }

  /** Plugs the data disk into the running guest. */
  async attachDisk(): Promise<void> {
    await new Promise((resolve) => this.#qemu?.stdin?.write(`device_add ${DATA_DISK}\n`, resolve));
  }

  #ssh(args: readonly string[]): Result {
    const options = [
      ...[
        "IdentitiesOnly=yes",
        "BatchMode=yes",
        "LogLevel=ERROR",
        "KexAlgorithms=curve25519-sha256",
      ],
      ...["StrictHostKeyChecking=accept-new", `UserKnownHostsFile=${this.#directory}/known-hosts`],
      ...[
        "ControlMaster=auto",
        `ControlPath=${this.#directory}/ssh`,
        "ControlPersist=600",
        "ConnectTimeout=60",
      ],
    ].map((option) => `-o${option}`);
    const ssh = ["ssh", "-F", "none", "-i", join(CACHE, "key"), ...options, `root@${ADDRESSES[0]}`];
    return spawnSync("nsenter", [...this.#enter, ...ssh, ...args], {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "pipe"],
      timeout: TIMEOUT_MS,
    });
  }

  /** As `Machines.run`. */
  run(script: string): Result {
    return this.#ssh([shellLine(["bash", "--norc", "-euc", `${SESSION}\n${script}`, "/root"])]);
  }

  /** Returns stdout, trimmed. */
  must(script: string, attempts = 3): string {
    const { status, stdout, stderr } = this.run(script);
    console.log(`[guest] ${script}\n${stderr}`);
    if (
      status === 3 &&
      /^gyre setup: The node runs, but is not ready/m.test(stderr) &&
      attempts > 1
    ) {
      // Setup waits for a minute, and an emulated start can take longer. A later run must find the node ready.
      return this.must(script, attempts - 1);
    }
    assert.equal(status, 0, stdout);
    return stdout.trim();
  }

  mustFail(script: string, cause: RegExp): void {
    const { status, stderr } = this.run(script);
    console.log(`[guest] ${script}\n${stderr}`);
    assert.notEqual(status, 0);
    assert.match(stderr, cause);
  }

  /** Repeats the command until it succeeds. */
  until(command: string): void {
    this.must(`until ${command}; do [ $SECONDS -lt 400 ]; sleep 3; done`);
  }

  awaitReady(): void {
    this.until("curl -fs 127.0.0.1:7070/readyz");
  }
}

/** A command that succeeds while the unit of that name waits for its disk. */
export function awaitsDisk(instance: string): string {
  return `[ "$(systemctl show -P ActiveState gyre-disk@${instance}.service)" = activating ]`;
}
