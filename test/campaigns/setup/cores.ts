/** `gyre setup --cores` on three machines that have the program in /usr/local/bin, and nothing else. */
import assert from "node:assert/strict";
import { ADDRESSES } from "./machines.ts";

export interface Shell {
  must(address: string, script: string): string;
  mustFail(address: string, script: string, cause: RegExp): void;
}

const [FIRST, SECOND, THIRD] = ADDRESSES;
const KEYS = 60;

function putKeys({ must }: Shell): void {
  const url = `127.0.0.1:7070/v1/kv/default/key-[1-${KEYS}]`;
  must(FIRST, `gyre status --wait; curl -fsS -X PUT -d x '${url}'`);
}

/** Also waits until each machine has this many members, all of them in the layout. */
function expectKeys({ must }: Shell, members: readonly number[]): void {
  const count = members.reduce((sum, each) => sum + each);
  must(
    FIRST,
    `until [ "$(gyre status --json | grep -c '"inLayout": *true')" = ${count} ]; do sleep 1; done
    gyre cluster ring --wait >&2; gyre status --wait >&2`,
  );
  const url = `127.0.0.1:7070/v1/kv/default/key-[1-${KEYS}]?consistency=all`;
  for (const address of ADDRESSES)
    assert.equal(must(address, `curl -fsS '${url}'`), "x".repeat(KEYS));
  const doctor = "gyre doctor --ignore disk-space,backup,disk-speed,access,hosts";
  assert.match(must(FIRST, doctor), /nothing to mend/);
}

function applyPlan({ must }: Shell, members: number): void {
  must(
    FIRST,
    `until [ "$(gyre status --json | grep -c '"ownUrl"')" = ${members} ]; do sleep 1; done
    gyre cluster apply "$(gyre cluster plan | sed -n 's/.*cluster apply \\([^ ]*\\).*/\\1/p')" --wait`,
  );
}

/** Three single nodes get two cores each, and one of them gives one back. */
export function changeCores(shell: Shell): void {
  const { must } = shell;
  must(FIRST, `gyre setup --peers ${ADDRESSES.join()} --region eu > join-token`);
  for (const address of [SECOND, THIRD])
    must(address, `gyre setup --join-token ../${FIRST}/join-token`);
  putKeys(shell);
  for (const address of ADDRESSES) {
    const canStop = `gyre cluster can-stop ${address} --wait >&2`;
    const said = must(address, `${canStop}; gyre setup --cores 2 2>&1`);
    assert.match(said, /between the machines: 7071, 7171\n.*cluster apply/s);
  }
  applyPlan(shell, 6);
  expectKeys(shell, [2, 2, 2]);
  assert.match(must(SECOND, "gyre setup 2>&1"), /2 members.*All files are up to date/s);
  assert.match(must(SECOND, "gyre setup --cores 1 2>&1"), /hand off their data/);
  expectKeys(shell, [2, 1, 2]);
}
