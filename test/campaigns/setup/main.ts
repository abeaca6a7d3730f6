/**
 * `npm run campaign -- setup [--program FILE] [--only PART,...]`: runs the commands of "Going to production", as they
 * stand and with `--cores 2`, and those that change the cores, on three machines, with the Node executable or with FILE.
 *
 * The machines are namespaces (machines.ts), and systemd is not run: a stand-in reads
 * the installed units (systemctl-child.ts). `scp` is a local copy. It needs root on Linux, and python3 for the capture.
 */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { copyFileSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import {
  commandsUntilPut,
  type PageBlock,
  pageBlocks,
} from "../../support/harness/production-page.ts";
import { changeCores, type Shell } from "./cores.ts";
import { ADDRESSES, Machines } from "./machines.ts";
import { replaceOnly } from "./replacement.ts";
import { operateTwoCores } from "./two-cores.ts";

const ROOT = resolve(import.meta.dirname, "../../..");
const [FIRST, SECOND, THIRD] = ADDRESSES;
const SECRET = "--cluster-secret-file /etc/gyre/cluster-secret";
const PID = "cat /run/stand-in/gyre.pid";
const [KEY, VALUE] = ["a-key-to-look-for", "a-value-to-look-for"];

const PARTS = {
  production: goToProduction,
  "two-cores": goToProductionOnTwoCores,
  replacement: () => replaceOnly(emptyMachines(), ""),
  "replacement-cores": () => replaceOnly(emptyMachines(), "--cores 2"),
  cores: () => changeCores(emptyMachines()),
};

const { values } = parseArgs({
  options: { program: { type: "string" }, only: { type: "string" }, help: { type: "boolean" } },
});
const { program } = values;
const chosen = values.only?.split(",") ?? Object.keys(PARTS);
if (values.help || chosen.some((name) => !Object.hasOwn(PARTS, name))) {
  console.log(
    `Usage: npm run campaign -- setup [--program FILE] [--only ${Object.keys(PARTS).join()}]`,
  );
  process.exit(values.help ? 0 : 2);
}
if (spawnSync("unshare", ["--mount", "--net", "python3", "-c", ""]).status !== 0) {
  console.log("skipped: this needs root on Linux, to create namespaces, and python3");
  process.exit(0);
}

const machines = new Machines();
/** All that commands wrote to stderr. */
let messages = "";

function must(address: string, script: string): string {
  const { status, stdout, stderr } = machines.run(address, script);
  console.log(`[${address}] ${script}\n${stderr}`);
  messages += stderr;
  assert.equal(status, 0, stdout);
  return stdout;
}

function mustFail(address: string, script: string, cause: RegExp): void {
  const { status, stderr } = machines.run(address, script);
  console.log(`[${address}] ${script}\n${stderr}`);
  messages += stderr;
  assert.notEqual(status, 0);
  assert.match(stderr, cause);
}

function runBlocks(blocks: readonly PageBlock[]): void {
  for (const { addresses, lines } of blocks)
    for (const address of addresses) must(address, lines.join("\n"));
}

function release(): void {
  const file = join(machines.homeOf(FIRST), "gyre-0-node-linux-x64");
  if (program !== undefined) copyFileSync(program, file);
  else execFileSync(process.execPath, [join(ROOT, "scripts/build/node.ts"), file]);
  // A download is not executable.
  must(FIRST, "chmod 0644 gyre-*; sha256sum gyre-* > SHA256SUMS");
}

function followPage(blocks: readonly PageBlock[]): void {
  const count = commandsUntilPut(blocks).length;
  assert.ok(count <= 10, `The page takes ${count} commands`);
  const upgrade = blocks.findIndex(({ lines }) => lines.join().includes("can-stop"));
  runBlocks(blocks.slice(0, upgrade));
  assert.equal(must(FIRST, `gyre get greeting --url https://${THIRD}:7443`), "hello");
  mustFail(FIRST, `GYRE_TOKEN= gyre get greeting --url https://${THIRD}:7443`, /access token/);
  assert.match(
    must(THIRD, `gyre doctor ${SECRET} --ignore disk-space,backup,disk-speed,hosts`),
    /nothing to mend/,
  );
  assert.doesNotMatch(must(FIRST, `grep ^Uid: /proc/$(${PID})/status`), /\s0\s/);
  const modes = "stat -c %a join-token operator-token /etc/gyre/{cluster-secret,https/privkey.pem}";
  assert.equal(must(FIRST, modes), "600\n600\n600\n640\n");

  const pid = must(SECOND, PID);
  assert.equal(must(SECOND, `gyre setup; ${PID}`), pid, "Running it again restarted the node");
  must(SECOND, "echo 'a new release' >> gyre");
  runBlocks(blocks.slice(upgrade));
  assert.notEqual(must(SECOND, `cmp gyre /usr/local/bin/gyre; ${PID}`), pid);
  console.log(`${count} commands until the put\n`);
}

/** The third machine loses all its files, and the operator makes mistakes while setting it up again. */
function makeMistakes(): void {
  const wipe = "systemctl stop gyre; mv /etc/gyre /run/etc; mv /var/lib/gyre /run/data";
  must(THIRD, `${wipe}; rm -r /etc/systemd/system/*`);
  const token = "../10.0.0.1/join-token";
  mustFail(THIRD, `head -c 100 ${token} | ./gyre setup --join-token -`, /incomplete/);
  mustFail(THIRD, "./gyre setup --peers 10.0.0.1,10.0.0.4 --region eu", /none of the peers/);
  const wrongKey = "openssl genpkey -algorithm ed25519 -out other.key";
  const https = "--https-cert fullchain.pem --https-key";
  mustFail(
    THIRD,
    `${wrongKey}; ./gyre setup --join-token ${token} ${https} other.key`,
    /does not belong/,
  );
  mustFail(
    THIRD,
    `./gyre setup --peers ${ADDRESSES.join()} --region eu`,
    /not ready.*cluster secret/,
  );
  mustFail(THIRD, `./gyre setup --join-token ${token}`, /never overwritten/);
  must(THIRD, "systemctl stop gyre; rm -r /etc/gyre/cluster-secret /var/lib/gyre/*");
  must(THIRD, "cp -a /run/data/. /var/lib/gyre/; echo GYRE_DATA=/usr/data >> /etc/gyre/gyre.env");
  const setup = `./gyre setup --join-token - ${https} privkey.pem < ${token}`;
  mustFail(THIRD, setup, /did not start.*\/usr\/data/s);
  must(THIRD, `sed -i /GYRE_DATA/d /etc/gyre/gyre.env; ${setup}`);
}

function capturePut(): Promise<Buffer> {
  must(FIRST, "gyre status --wait");
  return machines.capture(() => {
    must(FIRST, `gyre put ${KEY} ${VALUE} --consistency all --url https://${SECOND}:7443`);
    assert.equal(must(FIRST, `gyre get ${KEY} --consistency all`), VALUE);
  });
}

async function checkTraffic(): Promise<void> {
  const shown = (traffic: Buffer) => [KEY, VALUE].filter((text) => traffic.includes(text));
  const encrypted = await capturePut();
  assert.ok(encrypted.length > 1000, "The capture is empty");
  assert.deepEqual(shown(encrypted), []);
  for (const address of ADDRESSES) must(address, "systemctl stop gyre");
  for (const address of ADDRESSES)
    must(
      address,
      "sed -i s/GYRE_PEER_TLS=auto/GYRE_PEER_TLS=off/ /etc/gyre/gyre.env; systemctl start gyre",
    );
  for (const address of ADDRESSES) must(address, "gyre setup");
  assert.deepEqual(shown(await capturePut()), [KEY, VALUE]);
  for (const address of ADDRESSES) must(address, "systemctl stop gyre");
  for (const address of ADDRESSES)
    must(
      address,
      "sed -i s/GYRE_PEER_TLS=off/GYRE_PEER_TLS=auto/ /etc/gyre/gyre.env; systemctl start gyre",
    );
  console.log(
    `${encrypted.length} bytes of peer traffic show neither key nor value; without TLS, both`,
  );
}

/** No interface has 10.0.0.44, which a route leads to the fourth machine. The fifth resolves its own name to loopback. */
async function addMachines(): Promise<void> {
  const [fourth, fifth] = ["10.0.0.4", "10.0.0.5"];
  await machines.start([fourth, fifth]);
  for (const address of [...ADDRESSES, fourth])
    must(address, `echo ${fifth} machine-5 >> /etc/hosts`);
  const setup = `../${FIRST}/gyre setup --join-token ../${FIRST}/join-token --address`;
  mustFail(fourth, `ip route add local 10.0.0.44 dev lo; ${setup} 10.0.0.44`, /--behind-nat/);
  must(fourth, `${setup} 10.0.0.44 --behind-nat`);
  must(fifth, `echo 127.0.1.1 machine-5 >> /etc/hosts; ${setup} machine-5`);
  for (const address of [fourth, fifth])
    must(address, "until curl -fs 127.0.0.1:7070/readyz; do sleep 1; done");
}

async function goToProduction(): Promise<void> {
  followPage(pageBlocks());
  makeMistakes();
  await checkTraffic();
  await addMachines();
  const secret = machines.run(FIRST, "cat /etc/gyre/cluster-secret").stdout.trim();
  const logs = ADDRESSES.map(
    (address) => machines.run(address, "cat /run/stand-in/gyre.log").stdout,
  );
  assert.ok(![messages, ...logs].join().includes(secret), "The secret was logged");
  for (const address of ["10.0.0.4", "10.0.0.5"]) must(address, "systemctl stop gyre");
}

/** As the page says, the flag goes on each machine's first setup. The upgrade must keep it. */
function goToProductionOnTwoCores(): void {
  const shell = emptyMachines();
  const withCores = (line: string): string =>
    line.replace(/^\.\/gyre setup(?= --peers| --join-token)/, "$& --cores 2");
  followPage(pageBlocks().map((block) => ({ ...block, lines: block.lines.map(withCores) })));
  operateTwoCores(shell);
}

function emptyMachines(): Shell {
  for (const address of ADDRESSES) {
    must(
      address,
      `systemctl stop gyre; rm -rf /etc/gyre /etc/systemd/system/* /var/lib/gyre*
      install ../${FIRST}/gyre-0-* /usr/local/bin/gyre; unset GYRE_TOKEN GYRE_CA_FILE; umask 022`,
    );
  }
  return { must, mustFail };
}

try {
  await machines.start();
  release();
  for (const [name, part] of Object.entries(PARTS)) if (chosen.includes(name)) await part();
  console.log("passed");
} catch (error) {
  for (const address of ADDRESSES)
    console.error(machines.run(address, "tail -n 40 /run/stand-in/*.log").stdout);
  throw error;
} finally {
  machines.close();
}
