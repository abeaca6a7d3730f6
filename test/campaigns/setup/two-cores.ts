/** The life of a cluster that "Going to production" has set up with `--cores 2`, and so with HTTPS and tokens. */
import assert from "node:assert/strict";
import type { Shell } from "./cores.ts";
import { ADDRESSES } from "./machines.ts";
import { replaceLostMachine } from "./replacement.ts";

const [FIRST, SECOND, THIRD] = ADDRESSES;
const HTTPS = "--https-cert fullchain.pem --https-key privkey.pem";
const CURL = 'curl -fsS --cacert fullchain.pem -H "Authorization: Bearer $GYRE_TOKEN"';
const KEYS = 40;

const keysAt = (origin: string, namespace: string): string =>
  `'https://${origin}/v1/kv/${namespace}/key-[1-${KEYS}]?consistency=all'`;

/** REQUIRES: the shell of the first machine has the variables of the page's step 4. */
export function operateTwoCores(shell: Shell): void {
  const { must } = shell;
  must(FIRST, `${CURL} -X PUT -d x ${keysAt(`${SECOND}:7443`, "shop")}`);
  expectWhole(shell);
  // Each member serves the certificate on a port of its own too.
  for (const port of [7543, 7643]) expectKeys(shell, `${THIRD}:${port}`, "shop");
  const scrape = `curl -fsS -H "Authorization: Bearer $(cat metrics-token)" ${SECOND}:7072/metrics`;
  assert.equal(must(FIRST, scrape).match(/^gyre_stripe_ready\{.*\} 1$/gm)?.length, 2);
  restoreBackup(shell);
  renewCertificate(shell);
  replaceMachine(shell);
  giveBackCore(shell);
}

function expectKeys({ must }: Shell, origin: string, namespace: string): void {
  assert.equal(must(FIRST, `${CURL} ${keysAt(origin, namespace)}`), "x".repeat(KEYS));
}

function expectWhole(shell: Shell): void {
  const { must } = shell;
  assert.match(must(FIRST, "gyre status --wait"), /6 of 6 nodes up on 3 machines/);
  for (const address of ADDRESSES) expectKeys(shell, `${address}:7443`, "shop");
  // The machines of this campaign are containers of one host.
  const doctor = "gyre doctor --ignore disk-space,backup,disk-speed,hosts";
  assert.match(must(FIRST, doctor), /6 members: nothing to mend/);
}

/** Steps 5 and 7, with a directory in place of the bucket. */
function restoreBackup(shell: Shell): void {
  const at = `--url ${ADDRESSES.map((address) => `https://${address}:7443`).join()}`;
  shell.must(
    FIRST,
    `gyre backup --cluster repository --incremental --token-file /etc/gyre/backup-token ${at}
    gyre verify repository; gyre restore repository --namespace shop --into drill ${at}`,
  );
  expectKeys(shell, `${THIRD}:7443`, "drill");
}

/** Every member takes the new certificate, without a restart. */
function renewCertificate({ must }: Shell): void {
  const pid = "cat /run/stand-in/gyre.pid";
  const before = must(SECOND, pid);
  must(
    SECOND,
    `openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=renewed -keyout new.key -out new.pem \\
      -addext subjectAltName=IP:${SECOND} -addext basicConstraints=CA:false 2> /dev/null
    cat new.pem >> ../${FIRST}/fullchain.pem; gyre setup --https-cert new.pem --https-key new.key
    for port in 7543 7643; do until curl -fs --cacert new.pem https://${SECOND}:$port/livez; do sleep 1; done; done`,
  );
  assert.equal(must(SECOND, pid), before);
}

function replaceMachine(shell: Shell): void {
  replaceLostMachine(shell, `${HTTPS} --cores 2`);
  expectWhole(shell);
}

/** The first machine goes to one member and back, with the commands that setup prints. */
function giveBackCore(shell: Shell): void {
  const { must } = shell;
  const nextCommand = (cores: number): string =>
    must(FIRST, `gyre cluster can-stop ${FIRST} --wait >&2; gyre setup --cores ${cores} 2>&1`)
      .trimEnd()
      .replace(/.*\n/s, "");
  const status = nextCommand(1);
  must(FIRST, `until GYRE_TOKEN= ${status} | grep '5 of 5 nodes up'; do sleep 1; done`);
  // The new member is still waiting to join when this begins.
  const ring = must(FIRST, nextCommand(2));
  assert.equal(ring.match(/ stays +512$/gm)?.length, 6, ring);
  expectWhole(shell);
}
