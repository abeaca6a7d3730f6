/** "Going to production" with a data disk. The guest is the first of its three machines. */
import assert from "node:assert/strict";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pageBlocks, systemdBlock } from "../../support/harness/production-page.ts";
import { ADDRESSES, type Machines } from "../setup/machines.ts";
import { awaitsDisk, type Guest } from "./guest.ts";

const [GUEST, ...OTHERS] = ADDRESSES;
const AUTHORIZED = 'curl -fsS -H "Authorization: Bearer $GYRE_TOKEN"';
const SLOW_RESTART = "/etc/systemd/system/gyre.service.d/slow-restart.conf";
const NODE_ID = "grep nodeId /var/lib/gyre/identity.json";

export async function goToProduction(
  guest: Guest,
  machines: Machines,
  program: string,
): Promise<void> {
  guest.must(systemdBlock("mkfs"));
  followPage(guest, machines, program);
  const id = guest.must(NODE_ID);
  const expectSameNode = () => {
    guest.awaitReady();
    assert.equal(guest.must(NODE_ID), id);
    assert.doesNotMatch(guest.must("ls /var/lib/gyre"), /damaged/);
    guest.until(
      `[ "$(${AUTHORIZED} '127.0.0.1:7070/v1/kv/default/greeting?consistency=all')" = hello ]`,
    );
  };
  assert.equal(guest.must("ps -o user= $(systemctl show -P MainPID gyre)"), "gyre");
  assert.equal(guest.must("findmnt -no SOURCE -T /var/lib/gyre/gyre.db"), "/dev/vdb");
  guest.must("systemd-analyze security --threshold=12 gyre");
  await reboot(guest, expectSameNode);
  backUpCluster(guest);
  restoreNode(guest);
  expectSameNode();
  for (const address of OTHERS) machines.run(address, "systemctl stop gyre");
}

function followPage(guest: Guest, machines: Machines, program: string): void {
  guest.must("ln -s /opt/payload/release/* .");
  for (const { addresses, lines } of pageBlocks()) {
    const script = lines.filter((line) => !line.startsWith("scp ")).join("\n");
    for (const address of addresses) {
      if (address === GUEST) {
        for (const line of script.split("\n")) guest.must(line);
        continue;
      }
      const { status, stderr } = machines.run(address, script);
      console.log(`[${address}] ${script}\n${stderr}`);
      assert.equal(status, 0);
    }
    for (const [, names = "", address = ""] of lines.join("\n").matchAll(/^scp (.*) (\S+):$/gm)) {
      for (const name of names.split(" ")) {
        const to = join(machines.homeOf(address), name);
        if (name === "gyre") copyFileSync(program, to);
        else writeFileSync(to, guest.run(`cat ${name}`).stdout);
      }
    }
  }
}

async function reboot(guest: Guest, expectSameNode: () => void): Promise<void> {
  const expectNoStart = () =>
    assert.equal(guest.must("systemctl show -P ExecMainPID gyre; ls -A /var/lib/gyre"), "0");
  await guest.boot("with-disk");
  expectSameNode();

  await guest.boot("without-disk");
  guest.until("systemctl is-active network-online.target");
  assert.match(guest.must("systemctl list-jobs"), /gyre\.service +start +waiting/);
  expectNoStart();
  await guest.attachDisk();
  expectSameNode();

  guest.must("sed -i s/=5min/=20s/ /etc/fstab");
  await guest.boot("without-disk");
  guest.until("journalctl --boot --unit gyre | grep 'Dependency failed'");
  guest.mustFail("gyre setup", /expects a disk at \/var\/lib\/gyre/);
  guest.must("cp /etc/fstab fstab; sed -i /gyre/d /etc/fstab; systemctl daemon-reload");
  guest.must("systemctl start --no-block gyre");
  guest.until(awaitsDisk("var-lib-gyre"));
  expectNoStart();
  await guest.attachDisk();
  guest.until("mount /dev/vdb /var/lib/gyre");
  expectSameNode();

  // An automatic restart waits too.
  guest.must(`printf '[Service]\\nRestartSec=20s\\n' > ${SLOW_RESTART}; systemctl daemon-reload
    systemctl kill --signal=KILL gyre`);
  guest.until("umount /var/lib/gyre");
  guest.until(awaitsDisk("var-lib-gyre"));
  assert.equal(guest.must("ls -A /var/lib/gyre"), "");
  guest.must(`mount /dev/vdb /var/lib/gyre; rm ${SLOW_RESTART}
    sed s/=20s/=5min/ fstab > /etc/fstab; systemctl daemon-reload`);
  expectSameNode();
}

function backUpCluster(guest: Guest): void {
  guest.must(`age-keygen -o key.txt; install -m 0644 fullchain.pem /etc/gyre/https-ca.pem
    printf '%s\\n' GYRE_URL=https://${OTHERS[0]}:7443 GYRE_CA_FILE=/etc/gyre/https-ca.pem \\
      ENCRYPT_TO=$(age-keygen -y key.txt) > /etc/gyre/backup.env
    ${AUTHORIZED} -X PUT -d milk 127.0.0.1:7070/v1/kv/shop/cart
    install -d -m 0700 -o gyre-backup /mnt/backups/gyre`);
  for (const path of ["/var/tmp/gyre", "/mnt/backups/gyre"]) {
    guest.must(`echo REPOSITORY=${path} >> /etc/gyre/backup.env; systemctl restart gyre-backup`);
    guest.until("systemctl is-failed gyre-backup");
    guest.until(`journalctl --unit gyre-backup --priority err | grep '${path}.*ReadWritePaths'`);
  }
  guest.must(`printf '[Service]\\nReadWritePaths=/mnt/backups/gyre\\n' > /etc/systemd/system/gyre-backup.service.d/directory.conf
    systemctl daemon-reload; systemctl enable --now gyre-backup`);
  guest.until("journalctl --unit gyre-backup | grep 'added the restore point'");
  guest.must(`systemctl stop gyre-backup
    gyre verify /mnt/backups/gyre --identity-file key.txt
    gyre restore /mnt/backups/gyre --identity-file key.txt --namespace shop --into drill --url https://${OTHERS[0]}:7443`);
  assert.equal(guest.must(`${AUTHORIZED} 127.0.0.1:7070/v1/kv/drill/cart`), "milk");
}

function restoreNode(guest: Guest): void {
  guest.must("echo GYRE_BACKUPS=/var/tmp/node >> /etc/gyre/gyre.env; systemctl restart gyre");
  guest.awaitReady();
  guest.mustFail("gyre backup", /ReadWritePaths/);
  guest.must(systemdBlock("GYRE_BACKUPS"));
  guest.awaitReady();
  guest.must(
    "gyre backup; systemctl stop gyre; cp -a /var/lib/gyre copy; [ ! -L copy ]; [ -s copy/gyre.db ]",
  );
  guest.must("umount /var/lib/gyre; mkfs.ext4 -qF -L gyre /dev/vdb; mount /var/lib/gyre");
  // A renewal hook fires while the new disk is still empty.
  guest.must(
    "rm /etc/gyre/https/fullchain.pem; gyre setup --https-cert fullchain.pem --https-key privkey.pem",
  );
  assert.equal(
    guest.must("cmp {.,/etc/gyre/https}/fullchain.pem; systemctl show -P ActiveState gyre"),
    "inactive",
  );
  guest.must("gyre restore /mnt/node-backups/backup-* --data /var/lib/gyre");
  guest.must("systemctl start gyre");
  guest.until(`journalctl --unit gyre --priority warning..warning | grep '"level":"warn'`);
}
