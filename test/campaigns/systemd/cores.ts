/** `--cores` inside the unit's sandbox. Each case is a cluster of one machine, so no peer can hide a loss. */
import assert from "node:assert/strict";
import type { Guest } from "./guest.ts";

const NEW = "/opt/payload/release/gyre-*-node-linux-*";
const SUPERVISOR = "$(systemctl show -P MainPID gyre)";
const KEYS = 20;
const ALL_KEYS = `'127.0.0.1:7070/v1/kv/default/key-[1-${KEYS}]'`;

function expectKeys(guest: Guest): void {
  guest.awaitReady();
  guest.until(`[ "$(curl -fsS ${ALL_KEYS})" = ${"x".repeat(KEYS)} ]`);
}

export async function runCores(guest: Guest): Promise<void> {
  guest.must(`${NEW} setup --peers 10.0.0.1 --region eu --cores 2`);
  guest.must(`gyre status --wait; curl -fsS -X PUT -d x ${ALL_KEYS}`);
  guest.must("systemd-analyze security --threshold=12 gyre");
  const supervisor = guest.must(`echo ${SUPERVISOR}`);
  guest.must(`kill -9 $(ps -o pid= --ppid ${SUPERVISOR} | tail -n 1)`);
  expectKeys(guest);
  assert.equal(guest.must(`echo ${SUPERVISOR}`), supervisor, "A member took its supervisor along");
  guest.must(`kill -9 ${SUPERVISOR}`);
  expectKeys(guest);
  guest.must("systemctl stop gyre");
  assert.equal(guest.must("systemctl show -P Result gyre; ps -o pid= -u gyre || true"), "success");
  await guest.boot("with-disk");
  expectKeys(guest);
}
