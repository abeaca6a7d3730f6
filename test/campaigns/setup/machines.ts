/**
 * Three empty machines, 10.0.0.1 to 10.0.0.3. Each has a network namespace without a route to the outside, a host
 * name, and its own /etc, /var/lib, /usr/local and /run in a mount namespace. So none of those changes on the host.
 */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { Network } from "../../chaos/network.ts";

export const ADDRESSES = ["10.0.0.1", "10.0.0.2", "10.0.0.3"] as const;

const PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const BUN = resolve(import.meta.dirname, "../../../node_modules/.bin/bun");
const COMMAND_TIMEOUT_MS = 90_000;

/** Runs in the new namespaces, and holds them until its stdin closes. `$1` is the folder of all machines. */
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
chmod +x *
echo up
exec cat`;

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
  readonly #network = new Network(ADDRESSES.length);
  readonly #holders = new Map<string, ChildProcess>();

  /** The directory in which that machine's commands run. */
  homeOf(address: string): string {
    return join(this.#directory, address);
  }

  async start(): Promise<void> {
    this.#network.create();
    for (const [index, address] of ADDRESSES.entries()) {
      mkdirSync(this.homeOf(address));
      const boot = `ip address add ${address}/24 dev peers\n${BOOT}`;
      const shell = ["bash", "-ec", boot, "boot", this.#directory, address, `machine-${index + 1}`];
      const isolated = ["unshare", "--mount", "--uts", "--propagation", "private", ...shell];
      this.#holders.set(address, await this.#spawnIn(index, isolated));
    }
  }

  /** Resolves once the program has printed something. */
  async #spawnIn(index: number, command: readonly string[]): Promise<ChildProcess> {
    const args = ["netns", "exec", this.#network.namespaceOf(index), ...command];
    const child = spawn("ip", args, { stdio: ["pipe", "pipe", "inherit"] });
    await Promise.race([once(child.stdout, "data"), once(child, "exit")]);
    if (child.exitCode !== null) throw new Error(`Cannot run ${command[0]} in a namespace`);
    return child;
  }

  /** Runs a script as root. The umask and the exported variables last until the next one, as in one session. */
  run(address: string, script: string): Result {
    const pid = this.#holders.get(address)?.pid;
    if (pid === undefined) throw new Error(`There is no machine ${address}`);
    const session = `cd "$0"; touch .session; . ./.session; trap '(umask -p; export -p) > .session' EXIT`;
    const shell = ["bash", "-euc", `${session}\n${script}`, this.homeOf(address)];
    return spawnSync("nsenter", [`--target=${pid}`, "--mount", "--uts", "--net", ...shell], {
      encoding: "utf8",
      env: { PATH },
      stdio: ["ignore", "pipe", "pipe"],
      timeout: COMMAND_TIMEOUT_MS,
    });
  }

  /** What the nodes sent to each other during `act`. */
  async capture(act: () => void): Promise<Buffer> {
    const files = ADDRESSES.map((address) => join(this.#directory, `capture-${address}`));
    const children = await Promise.all(
      files.map((file, index) => this.#spawnIn(index, ["python3", "-c", CAPTURE, file])),
    );
    act();
    await Promise.all(children.map((child) => child.kill() && once(child, "exit")));
    return Buffer.concat(files.map((file) => readFileSync(file)));
  }

  /** Also ends every process on the machines. */
  close(): void {
    this.#network.close();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
