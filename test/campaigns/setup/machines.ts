/**
 * Empty machines 10.0.0.N on one bridge. Each has a network namespace without a route to the outside, a host
 * name, and its own /etc, /var/lib, /usr/local and /run in a mount namespace. So none of those changes on the host.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

export const ADDRESSES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"] as const;

const PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const BUN = resolve(import.meta.dirname, "../../../node_modules/.bin/bun");
const COMMAND_TIMEOUT_MS = 90_000;

/** Enters the folder `$0`, and keeps the umask and the exported variables from one script to the next. */
export const SESSION = `cd "$0"; touch .session; . ./.session; trap '(umask -p; export -p) > .session' EXIT`;

/** Runs in the new namespaces. `$1` is the folder of all machines. */
const BOOT = `set -e
hostname "$3"
etc="$1/etc-$2"
mkdir -p "$etc/ssl" "$etc/systemd/system"
for file in ld.so.cache ssl/openssl.cnf; do [ ! -e /etc/$file ] || cp /etc/$file "$etc/$file"; done
echo root:x:0:0::/:/bin/sh > "$etc/passwd"
echo root:x:0: > "$etc/group"
echo 127.0.0.1 localhost > "$etc/hosts"
mount --bind "$etc" /etc
for folder in /var/lib /usr/local /run; do mount -t tmpfs -o mode=755 none $folder; done
mkdir -p /run/systemd/system /run/stand-in /usr/local/bin /usr/local/sbin
cd /usr/local/sbin
echo "exec '${BUN}' '${import.meta.dirname}/systemctl-child.ts' \\"\\$@\\"" > systemctl
echo 'tail -n 10 /run/stand-in/gyre.log' > journalctl
echo 'to=\${!#}; cp "\${@:1:$#-1}" "../\${to%:}"' > scp
sed -i '1i #!/bin/bash' *
chmod +x *`;

/** Writes the IPv4 TCP payloads of port 7071, in both directions, to a file. Node has no packet sockets. */
const CAPTURE = `import socket, struct, sys
link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
link.bind(("peers", 0))
out = open(sys.argv[1], "wb", 0)
print("up", flush=True)
while True:
    frame = link.recv(1 << 17)
    if frame[12:14] != bytes([8, 0]) or frame[23] != 6: continue
    tcp = frame[14 + (frame[14] & 15) * 4:]
    if 7071 in struct.unpack("!HH", tcp[:4]): out.write(tcp[(tcp[12] >> 4) * 4:])`;

export interface Result {
  readonly status: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export class Machines {
  readonly #directory = mkdtempSync(join(tmpdir(), "gyre-setup-"));
  /** By address, and one for the bridge. */
  readonly #holders = new Map<string, ChildProcess>();

  /** The directory in which that machine's commands run. */
  homeOf(address: string): string {
    return join(this.#directory, address);
  }

  /** The arguments of nsenter for the namespaces of the bridge, which is named `switch`. */
  get enterBridge(): readonly string[] {
    return this.#enter("bridge");
  }

  /** Can be called again for further machines. */
  async start(addresses: readonly string[] = ADDRESSES): Promise<void> {
    if (this.#holders.size === 0)
      await this.#hold("bridge", "ip link add switch address 02:00:00:00:00:fe up type bridge");
    for (const address of addresses) {
      mkdirSync(this.homeOf(address));
      const name = `machine-${address.split(".")[3]}`;
      const { pid } = await this.#hold(address, BOOT, this.#directory, address, name);
      const link = `ip link add ${name} master switch up type veth peer peers netns ${pid}`;
      execFileSync("nsenter", [
        `--target=${this.#holders.get("bridge")?.pid}`,
        "--net",
        ...link.split(" "),
      ]);
      const up = `ip link set lo up; ip link set peers up; ip address add ${address}/24 dev peers`;
      execFileSync("nsenter", [...this.#enter(address), "bash", "-ec", up]);
    }
  }

  /** The namespaces, and every process in them, end when the holder's stdin closes, at the latest with this process. */
  async #hold(name: string, script: string, ...args: string[]): Promise<ChildProcess> {
    const unshare = "unshare --net --mount --uts --pid --fork --kill-child --mount-proc".split(" ");
    const shell = ["bash", "--norc", "-ec", `${script}\necho up; read -r || true`, name, ...args];
    const holder = await this.#spawn([...unshare, ...shell]);
    this.#holders.set(name, holder);
    return holder;
  }

  #enter(name: string): readonly string[] {
    const pid = this.#holders.get(name)?.pid;
    if (pid === undefined) throw new Error(`There is no machine ${name}`);
    return [
      `--target=${pid}`,
      "--mount",
      "--uts",
      "--net",
      `--pid=/proc/${pid}/ns/pid_for_children`,
    ];
  }

  /** Resolves once the program has printed something. */
  async #spawn([program = "", ...args]: readonly string[]): Promise<ChildProcess> {
    const child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
    await Promise.race([once(child.stdout, "data"), once(child, "exit")]);
    if (child.exitCode !== null) throw new Error(`Cannot run ${program}`);
    return child;
  }

  /** Runs a script as root. The umask and the exported variables last until the next one, as in one session. */
  run(address: string, script: string): Result {
    const shell = ["bash", "-euc", `${SESSION}\n${script}`, this.homeOf(address)];
    return spawnSync("nsenter", [...this.#enter(address), ...shell], {
      encoding: "utf8",
      env: { PATH },
      stdio: ["ignore", "pipe", "pipe"],
      timeout: COMMAND_TIMEOUT_MS,
    });
  }

  /** What the nodes sent to each other during `act`. */
  async capture(act: () => void): Promise<Buffer> {
    const fileOf = (address: string) => join(this.#directory, `capture-${address}`);
    const children = await Promise.all(
      ADDRESSES.map((address) => {
        const enter = ["nsenter", `--target=${this.#holders.get(address)?.pid}`, "--net"];
        return this.#spawn([...enter, "python3", "-c", CAPTURE, fileOf(address)]);
      }),
    );
    act();
    await Promise.all(children.map((child) => child.kill() && once(child, "exit")));
    return Buffer.concat(ADDRESSES.map((address) => readFileSync(fileOf(address))));
  }

  /** Also ends every process on the machines. */
  close(): void {
    for (const holder of this.#holders.values()) holder.stdin?.end();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
