/** `gyre setup --cores` on three machines that have the program in /usr/local/bin, and nothing else. */
import assert from "node:assert/strict";
import { resolve } from "node:path";
import { ADDRESSES } from "./machines.ts";

export interface Shell {
  must(address: string, script: string): string;
  mustFail(address: string, script: string, cause: RegExp): void;
}

const ROOT = resolve(import.meta.dirname, "../../..");
const [FIRST, SECOND, THIRD] = ADDRESSES;
const UNITS = "/etc/systemd/system";
const KEYS = 60;

function putKeys({ must }: Shell, port: number): void {
  const url = `127.0.0.1:${port}/v1/kv/default/key-[1-${KEYS}]`;
  must(FIRST, `gyre status --wait --url http://127.0.0.1:${port}; curl -fsS -X PUT -d x '${url}'`);
}

/** Also waits until each machine has this many members, all of them in the layout. */
function expectKeys({ must }: Shell, port: number, members: readonly number[]): void {
  const at = `--url http://127.0.0.1:${port}`;
  const count = members.reduce((sum, each) => sum + each);
  must(
    FIRST,
    `until [ "$(gyre status --json ${at} | grep -c '"inLayout": *true')" = ${count} ]; do sleep 1; done
    gyre cluster ring --wait ${at} >&2; gyre status --wait ${at} >&2`,
  );
  const url = `127.0.0.1:${port}/v1/kv/default/key-[1-${KEYS}]?consistency=all`;
  for (const address of ADDRESSES)
    assert.equal(must(address, `curl -fsS '${url}'`), "x".repeat(KEYS));
  const doctor = `gyre doctor ${at} --ignore disk-space,backup,disk-speed,access,hosts`;
  assert.match(must(FIRST, doctor), /nothing to mend/);
}

function applyPlan({ must }: Shell, port: number, members: number): void {
  const at = `--url http://127.0.0.1:${port}`;
  must(
    FIRST,
    `until [ "$(gyre status --json ${at} | grep -c '"ownUrl"')" = ${members} ]; do sleep 1; done
    gyre cluster apply "$(gyre cluster plan ${at} | sed -n 's/.*cluster apply \\([^ ]*\\).*/\\1/p')" --wait ${at}`,
  );
}

/** Three single nodes get two cores each, and one of them gives one back. */
export function changeCores(shell: Shell): void {
  const { must } = shell;
  must(FIRST, `gyre setup --peers ${ADDRESSES.join()} --region eu > join-token`);
  for (const address of [SECOND, THIRD])
    must(address, `gyre setup --join-token ../${FIRST}/join-token`);
  putKeys(shell, 7070);
  for (const address of ADDRESSES) {
    const canStop = `gyre cluster can-stop ${address} --wait >&2`;
    const said = must(address, `${canStop}; gyre setup --cores 2 2>&1`);
    assert.match(said, /between the machines: 7071, 7171\n.*cluster apply/s);
  }
  applyPlan(shell, 7070, 6);
  expectKeys(shell, 7070, [2, 2, 2]);
  assert.match(must(SECOND, "gyre setup 2>&1"), /2 members.*All files are up to date/s);
  assert.match(must(SECOND, "gyre setup --cores 1 2>&1"), /hand off their data/);
  expectKeys(shell, 7070, [2, 1, 2]);
}

/** Each machine runs two nodes from the template of 0.5.0, and has been upgraded. */
export function adoptTemplate(shell: Shell): void {
  const { must, mustFail } = shell;
  const founders = ADDRESSES.map((address) => `http://${address}:8101`).join();
  for (const address of ADDRESSES) {
    must(
      address,
      `install -d /etc/gyre; echo ${"ab".repeat(32)} | install -m 0600 /dev/stdin /etc/gyre/cluster-secret
      printf '%s\\n' PRIVATE_ADDRESS=${address} GYRE_REGION=eu GYRE_BOOTSTRAP_EXPECT=6 GYRE_PEER_TLS=auto GYRE_FOUNDERS=${founders} > /etc/gyre/gyre.env
      getent passwd gyre || useradd --system --user-group gyre
      install -m 0644 ${ROOT}/deploy/gyre.service ${UNITS}/gyre@.service
      install -D -m 0644 ${ROOT}/test/fixtures/released/one-a-core.conf ${UNITS}/gyre@.service.d/one-a-core.conf
      install -m 0644 ${ROOT}/deploy/gyre-user.conf ${UNITS}/gyre@.service.d/10-user.conf
      systemctl daemon-reload; systemctl start gyre@01; systemctl start gyre@02`,
    );
  }
  putKeys(shell, 7101);
  const ids = ADDRESSES.map((address) =>
    must(address, "grep -h nodeId /var/lib/gyre-0?/identity.json"),
  );
  mustFail(FIRST, "gyre setup", /give their number in --cores/);
  // The directories have moved, and the options are still the template's.
  must(FIRST, `printf '#!/bin/sh\\nkill -9 $PPID\\n' | install -D /dev/stdin killing/chown`);
  mustFail(FIRST, "PATH=$PWD/killing:$PATH gyre setup --cores 2", /run chown/);
  for (const address of ADDRESSES) {
    must(address, address === FIRST ? "gyre setup" : "gyre setup --cores 2");
    must(address, "gyre status --wait --url http://127.0.0.1:7101");
  }
  const after = "grep -h nodeId /var/lib/gyre/{,members/1/}identity.json";
  assert.deepEqual(
    ADDRESSES.map((address) => must(address, after)),
    ids,
  );
  applyPlan(shell, 7101, 6);
  expectKeys(shell, 7101, [2, 2, 2]);
  // The second node's client address.
  assert.equal(must(THIRD, "curl -fsS 127.0.0.1:7102/v1/kv/default/key-1"), "x");
}
