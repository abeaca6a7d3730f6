/** `--cores` inside the unit's sandbox. Each case is a cluster of one machine, so no peer can hide a loss. */
import assert from "node:assert/strict";
import type { Guest } from "./guest.ts";

const NEW = "/opt/payload/release/gyre-*-node-linux-*";
const UNITS = "/etc/systemd/system";
const SUPERVISOR = "$(systemctl show -P MainPID gyre)";
const KEYS = 20;
const keysAt = (port: number): string => `'127.0.0.1:${port}/v1/kv/default/key-[1-${KEYS}]'`;

function expectKeys(guest: Guest, port: number): void {
  guest.awaitReady(port);
  guest.until(`[ "$(curl -fsS ${keysAt(port)})" = ${"x".repeat(KEYS)} ]`);
}

export async function runCores(guest: Guest): Promise<void> {
  guest.must(`${NEW} setup --peers 10.0.0.1 --region eu --cores 2`);
  guest.must(`gyre status --wait; curl -fsS -X PUT -d x ${keysAt(7070)}`);
  guest.must("systemd-analyze security --threshold=12 gyre");
  const supervisor = guest.must(`echo ${SUPERVISOR}`);
  guest.must(`kill -9 $(ps -o pid= --ppid ${SUPERVISOR} | tail -n 1)`);
  expectKeys(guest, 7070);
  assert.equal(guest.must(`echo ${SUPERVISOR}`), supervisor, "A member took its supervisor along");
  guest.must(`kill -9 ${SUPERVISOR}`);
  expectKeys(guest, 7070);
  guest.must("systemctl stop gyre");
  assert.equal(guest.must("systemctl show -P Result gyre; ps -o pid= -u gyre || true"), "success");
  await guest.boot("with-disk");
  expectKeys(guest, 7070);
}

/** Two nodes of 0.4.0, with its dynamic user, are upgraded and then adopted. */
export function adoptTemplate(guest: Guest): void {
  guest.must(`install /opt/payload/old/gyre /usr/local/bin/gyre; install -d /etc/gyre
    echo ${"ab".repeat(32)} | install -m 0600 /dev/stdin /etc/gyre/cluster-secret
    printf '%s\\n' PRIVATE_ADDRESS=10.0.0.1 GYRE_REGION=eu GYRE_COPIES=1 GYRE_BOOTSTRAP_EXPECT=2 GYRE_FOUNDERS=http://10.0.0.1:8101 > /etc/gyre/gyre.env
    tar -xzf /opt/payload/release/gyre-*-deploy.tar.gz deploy; install -m 0644 deploy/gyre.service ${UNITS}/gyre@.service
    install -D -m 0644 /opt/payload/old/one-a-core.conf ${UNITS}/gyre@.service.d/one-a-core.conf
    systemctl daemon-reload; systemctl enable --now gyre@01 gyre@02`);
  guest.awaitReady(7101);
  guest.until(`curl -fsS -X PUT -d x --fail-early ${keysAt(7101)}`);
  guest.mustFail(`${NEW} setup --cores 2`, /Upgrade all machines first/);
  guest.must(`install ${NEW} /usr/local/bin/gyre; systemctl restart gyre@01 gyre@02
    gyre status --wait --url http://127.0.0.1:7101`);
  // The directories have moved, and the options are still the template's.
  guest.must(`printf '#!/bin/sh\\nkill -9 $PPID\\n' | install -D /dev/stdin killing/chown`);
  guest.mustFail("PATH=$PWD/killing:$PATH gyre setup --cores 2", /run chown/);
  guest.mustFail("systemctl start gyre@01", /not found/);
  guest.must("gyre setup");
  expectKeys(guest, 7101);
  assert.equal(guest.must("stat -c %U /var/lib/gyre/{,members/1/}gyre.db"), "gyre\ngyre");
  guest.must(`rm -r ${UNITS}/gyre@.service.{d,old} killing`);
}
