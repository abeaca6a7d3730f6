/** "Replace a lost machine" of "Going to production". */
import assert from "node:assert/strict";
import type { Shell } from "./cores.ts";
import { ADDRESSES } from "./machines.ts";

const [FIRST, SECOND, THIRD] = ADDRESSES;
const SECRET = "--cluster-secret-file /etc/gyre/cluster-secret";

/** Sets up a cluster of its own, with these flags of `gyre setup`. Its second replacement uses `gyre cluster replace`. */
export function replaceOnly(shell: Shell, flags: string): void {
  const { must, mustFail } = shell;
  must(FIRST, `gyre setup --peers ${ADDRESSES.join()} --region eu ${flags} > join-token`);
  for (const address of [SECOND, THIRD])
    must(address, `cp ../${FIRST}/join-token .; gyre setup --join-token join-token ${flags}`);
  must(
    FIRST,
    `gyre status --wait ${SECRET}; export GYRE_TOKEN=$(gyre token create --allow admin ${SECRET})`,
  );
  replaceLostMachine(shell, flags);
  loseMachine(shell);
  mustFail(THIRD, `gyre setup --join-token join-token ${flags}`, /gyre setup --replace 10.0.0.3/);
  const advice = flags.includes("--cores")
    ? /waits at its address.*\n +gyre cluster replace m-\w+ m-\w+/
    : /gyre cluster replace \w{8} \w{8}/;
  mustFail(FIRST, "gyre doctor >&2", advice);
  must(FIRST, `gyre cluster replace ${THIRD} ${THIRD} --yes --wait`);
  assert.equal(must(FIRST, "gyre get meanwhile --consistency all"), "written");
}

/**
 * The third machine loses its disk, and is set up again at its address, at first with the wrong machine's name.
 * REQUIRES: the shell of the first machine has an admin token.
 */
export function replaceLostMachine(shell: Shell, flags: string): void {
  const { must, mustFail } = shell;
  loseMachine(shell);
  must(FIRST, "gyre put meanwhile written");
  mustFail(FIRST, `gyre cluster can-stop ${SECOND} >&2`, /must not be stopped/);
  const setup = `gyre setup --join-token join-token ${flags} --replace`;
  mustFail(THIRD, `${setup} ${SECOND}`, /is not down.*has stopped the node/s);
  mustFail(THIRD, "systemctl is-active gyre >&2", /inactive|failed/);
  assert.match(must(THIRD, `${setup} ${THIRD} 2>&1`), /has replaced 10.0.0.3/);
  must(THIRD, "test -z $(grep -rl GYRE_REPLACE /etc/gyre /run/systemd /run/stand-in/units)");
  mustFail(THIRD, `${setup} ${SECOND}`, /is a member already/);
  must(FIRST, "gyre cluster ring --wait; gyre status --wait --check");
  assert.equal(must(FIRST, "gyre get meanwhile --consistency all"), "written");
}

function loseMachine({ must }: Shell): void {
  must(
    THIRD,
    `pid=$(cat /run/stand-in/gyre.pid); kill -9 $pid $(cat /proc/$pid/task/*/children)
    while systemctl is-active gyre; do sleep 1; done; rm -r /etc/gyre /etc/systemd/system/* /var/lib/gyre`,
  );
  must(FIRST, "until gyre status | grep -i 'is down\\| down '; do sleep 1; done");
}
