/** Upgrades installations of the previous release. Each is a cluster of one, so no peer can hide a loss. */
import assert from "node:assert/strict";
import { systemdBlock } from "../../support/harness/production-page.ts";
import { awaitsDisk, type Guest } from "./guest.ts";

const NEW = "/opt/payload/release/gyre-*-node-linux-*";
const UNITS = "/etc/systemd/system";
const OLD = "/opt/payload/old";
const KEY = "127.0.0.1:7070/v1/kv/default/kept";
const USER = "stat -c %F:%U /var/lib/gyre; systemctl show -P DynamicUser gyre";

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

/** Writes a key. Returns a check that the node serves it from the very same database file. */
function writeData(guest: Guest): () => void {
  guest.awaitReady();
  guest.must(`curl -fsS -X PUT -d old ${KEY}`);
  const file = "stat -c %d:%i /var/lib/gyre/gyre.db";
  const before = guest.must(file);
  return () => {
    guest.awaitReady();
    assert.deepEqual([guest.must(`curl -fsS ${KEY}`), guest.must(file)], ["old", before]);
  };
}

function addDisk(guest: Guest, mountPoint: string): void {
  guest.must(`mkfs.ext4 -qF -L gyre /dev/vdb
    echo 'LABEL=gyre ${mountPoint} ext4 nofail 0 0' >> /etc/fstab; systemctl daemon-reload; mount ${mountPoint}`);
}

/** By hand, and without the fixed user's drop-in. `mountPoint` is what /etc/fstab says of its disk. */
function installWithDynamicUser(guest: Guest, mountPoint: string | null): () => void {
  guest.must("install -d -m 0700 /var/lib/private{,/gyre}; ln -s private/gyre /var/lib/gyre");
  if (mountPoint !== null) addDisk(guest, mountPoint);
  guest.must(`install ${OLD}/gyre /usr/local/bin/gyre; install -m 0644 ${OLD}/deploy/gyre.service ${UNITS}
    install -d /etc/gyre; echo GYRE_REGION=eu > /etc/gyre/gyre.env
    echo ${"ab".repeat(32)} | install -m 0600 /dev/stdin /etc/gyre/cluster-secret
    systemctl daemon-reload; systemctl enable --now gyre`);
  return writeData(guest);
}

export async function upgrade(guest: Guest): Promise<void> {
  guest.must("mkdir /var/lib/gyre");
  addDisk(guest, "/var/lib/gyre");
  guest.must(`${OLD}/gyre setup --peers 10.0.0.1 --region eu`);
  const expectData = writeData(guest);
  guest.must(`install -d -o gyre /mnt/old-backups
    printf '[Service]\\nReadWritePaths=/mnt/old-backups\\nEnvironment=GYRE_BACKUPS=/mnt/old-backups\\n' > ${UNITS}/gyre.service.d/override.conf
    systemctl daemon-reload; systemctl stop gyre; umount /dev/vdb`);
  guest.mustFail(`${NEW} setup`, /expects a disk/);
  guest.must("mount /var/lib/gyre; systemctl start gyre");
  guest.must(`${NEW} setup`);
  expectData();
  guest.must("gyre backup; ls /mnt/old-backups/backup-*");
  await guest.boot("with-disk");
  expectData();
}

/** The previous release has converted a dynamic user, and has bound its disk to /var/lib/gyre. */
export async function upgradeBound(guest: Guest): Promise<void> {
  const expectData = installWithDynamicUser(guest, "/var/lib/private/gyre");
  guest.must(`${OLD}/gyre setup`);
  guest.must(`${NEW} setup`);
  assert.equal(guest.must(USER), "directory:gyre\nno");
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

/** It is upgraded by hand and by setup, and then follows "A node with a dynamic user". */
export function upgradeDynamicUser(guest: Guest): void {
  const expectData = installWithDynamicUser(guest, null);
  guest.must(`tar -xzf /opt/payload/release/gyre-*-deploy.tar.gz deploy; install ${NEW} /usr/local/bin/gyre
    install -m 0644 deploy/gyre.service ${UNITS}; systemctl daemon-reload; systemctl restart gyre`);
  expectData();
  guest.must("gyre setup");
  assert.equal(guest.must(USER), "symbolic link:root\nyes");
  expectData();

  guest.must(`systemctl stop gyre
    echo 'LABEL=absent /var/lib/gyre ext4 nofail,x-systemd.device-timeout=3 0 0' >> /etc/fstab; systemctl daemon-reload`);
  guest.mustFail("systemctl start gyre", /dependency job/);
  // The drop-in alone must not let systemd move the directory.
  guest.must(`sed -i /gyre/d /etc/fstab; useradd --system gyre
    install -D -m 0644 deploy/gyre-user.conf ${UNITS}/gyre.service.d/10-user.conf; systemctl daemon-reload`);
  guest.mustFail("systemctl start gyre", /Assertion failed/);
  guest.mustFail("gyre setup", /Delete that file, or move the data/);

  guest.must(systemdBlock("mv -T /var/lib/private/gyre"));
  assert.equal(guest.must(USER), "directory:gyre\nno");
  expectData();
  guest.must("mv /var/lib/gyre{,.moved}");
  guest.until("systemctl is-failed gyre");
  guest.must("[ ! -e /var/lib/gyre ]; mv /var/lib/gyre{.moved,}");
}
