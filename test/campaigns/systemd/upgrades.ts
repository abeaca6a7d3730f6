/** Upgrades installations of 0.4.0, which have a dynamic user. Each is a cluster of one, so no peer can hide a loss. */
import assert from "node:assert/strict";
import { systemdBlock } from "../../support/harness/production-page.ts";
import { awaitsDisk, type Guest } from "./guest.ts";

const NEW = "/opt/payload/release/gyre-*-node-linux-*";
const UNITS = "/etc/systemd/system";
const keyAt = (port: number): string => `127.0.0.1:${port}/v1/kv/default/kept`;

/** Follows "Uninstall". */
export function uninstall(guest: Guest): void {
  guest.must(systemdBlock("userdel"));
  guest.must(systemdBlock("rm -rf /var/lib"));
  guest.must(`while findmnt /dev/vdb; do umount /dev/vdb; done; sed -i /gyre/d /etc/fstab; systemctl daemon-reload
    [ ! -L /var/lib/gyre ] || rm /var/lib/gyre
    for path in /var/lib/{,private/}gyre; do [ ! -e $path ] || rmdir $path; done
    unset GYRE_TOKEN GYRE_CA_FILE; umask 022`);
  assert.equal(guest.must("find /etc /var/lib /usr/local -name '*gyre*'"), "");
}

/** `mountPoint` is what /etc/fstab says. Returns a check that the node runs on the very same database file. */
function installOld(guest: Guest, mountPoint: string | null): () => void {
  if (mountPoint !== null) {
    guest.must(`mkfs.ext4 -qF -L gyre /dev/vdb; install -d -m 0700 /var/lib/private{,/gyre}; ln -s private/gyre /var/lib/gyre
      echo 'LABEL=gyre ${mountPoint} ext4 nofail 0 0' >> /etc/fstab; systemctl daemon-reload; mount ${mountPoint}`);
  }
  guest.must("/opt/payload/old/gyre setup --peers 10.0.0.1 --region eu");
  guest.must(`curl -fsS -X PUT -d old ${keyAt(7070)}`);
  const file = "stat -c %d:%i /var/lib/gyre/gyre.db";
  const before = guest.must(file);
  return () => {
    guest.awaitReady();
    assert.deepEqual([guest.must(`curl -fsS ${keyAt(7070)}`), guest.must(file)], ["old", before]);
  };
}

function convert(guest: Guest): void {
  guest.must(`${NEW} setup`);
  const state = "stat -c %F:%U /var/lib/gyre; systemctl show -P DynamicUser gyre";
  assert.equal(guest.must(state), "directory:gyre\nno");
}

export function convertWithoutDisk(guest: Guest): void {
  const expectData = installOld(guest, null);
  guest.must(`mkdir -p /mnt/old-backups ${UNITS}/gyre.service.d; chown --reference=/var/lib/gyre/. /mnt/old-backups
    printf '[Service]\\nReadWritePaths=/mnt/old-backups\\nEnvironment=GYRE_BACKUPS=/mnt/old-backups\\n' > ${UNITS}/gyre.service.d/override.conf`);
  convert(guest);
  expectData();
  guest.must("gyre backup; ls /mnt/old-backups/backup-*");
  guest.must("mv /var/lib/gyre{,.moved}");
  guest.until("systemctl is-failed gyre");
  guest.must("[ ! -e /var/lib/gyre ]; mv /var/lib/gyre{.moved,}");
  // A downgrade keeps the drop-ins.
  guest.must(`rm -f ${UNITS}/gyre{,-backup}.service; /opt/payload/old/gyre setup`);
  expectData();
}

export async function convertWithDisk(guest: Guest): Promise<void> {
  const expectData = installOld(guest, "/var/lib/gyre");
  guest.must("systemctl stop gyre; umount /dev/vdb");
  guest.mustFail(`${NEW} setup`, /expects a disk/);
  guest.must("mount /var/lib/gyre; systemctl start gyre");
  // The worst moment for a kill: the link is gone, and an empty directory has its name.
  guest.must(`printf '#!/bin/sh\\nkill -9 $PPID\\n' | install -D /dev/stdin killing/mount`);
  guest.mustFail(`PATH=$PWD/killing:$PATH ${NEW} setup`, /run mount --bind/);
  guest.mustFail("systemctl start gyre", /Assertion failed/);
  assert.equal(guest.must("ls -A /var/lib/gyre"), "");
  convert(guest);
  expectData();
  assert.equal(guest.must("findmnt -no TARGET /dev/vdb"), "/var/lib/gyre");
  await guest.boot("with-disk");
  expectData();
}

export async function convertWithPrivateDisk(guest: Guest): Promise<void> {
  const expectData = installOld(guest, "/var/lib/private/gyre");
  convert(guest);
  expectData();
  await guest.boot("without-disk");
  guest.until("systemctl is-active network-online.target");
  assert.equal(guest.must("systemctl show -P ExecMainPID gyre"), "0");
  await guest.attachDisk();
  expectData();

  // From here on a script mounts the disk, long after the boot.
  guest.must("sed -i /gyre/d /etc/fstab");
  await guest.boot("with-disk");
  guest.until(awaitsDisk("var-lib-private-gyre"));
  assert.equal(guest.must("systemctl show -P ExecMainPID gyre; ls -A /var/lib/gyre"), "0");
  guest.must("mount /dev/vdb /var/lib/private/gyre");
  expectData();
}

/** Only the program and the unit are copied, also as a template. */
export function upgradeByHand(guest: Guest): void {
  const expectData = installOld(guest, "/var/lib/gyre");
  guest.must(`cp ${UNITS}/gyre{,@}.service; install -D -m 0644 /opt/payload/old/one-a-core.conf ${UNITS}/gyre@.service.d/one-a-core.conf
    printf '%s\\n' PRIVATE_ADDRESS=10.0.0.1 GYRE_FOUNDERS=http://10.0.0.1:8101 GYRE_HEALTH_LISTEN=10.0.0.1:8102 > /etc/gyre/01.env
    systemctl daemon-reload; systemctl start gyre@01`);
  guest.awaitReady(7101);
  guest.must(`curl -fsS -X PUT -d first ${keyAt(7101)}
    tar -xzf /opt/payload/release/gyre-*-deploy.tar.gz deploy; install ${NEW} /usr/local/bin/gyre
    for name in gyre gyre@; do install -m 0644 deploy/gyre.service ${UNITS}/$name.service; done
    systemctl daemon-reload; systemctl restart gyre gyre@01`);
  expectData();
  guest.awaitReady(7101);
  assert.equal(guest.must(`curl -fsS ${keyAt(7101)}`), "first");

  guest.must(`systemctl stop gyre gyre@01; umount /dev/vdb; sed -i /gyre/d /etc/fstab
    for name in gyre gyre-01; do echo "LABEL=$name-absent /var/lib/$name ext4 nofail,x-systemd.device-timeout=3 0 0"; done >> /etc/fstab
    systemctl daemon-reload`);
  for (const unit of ["gyre", "gyre@01"])
    guest.mustFail(`systemctl start ${unit}`, /dependency job/);
  // The drop-in alone must not let systemd move the directory.
  guest.must(`sed -i /gyre/d /etc/fstab; useradd --system gyre
    install -D -m 0644 deploy/gyre-user.conf ${UNITS}/gyre.service.d/10-user.conf; systemctl daemon-reload`);
  guest.mustFail("systemctl start gyre", /Assertion failed/);
  guest.must(`rm -r ${UNITS}/gyre@.service* /var/lib/{,private/}gyre-01`);
}
