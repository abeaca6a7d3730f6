/** The life of a release, in the order of docs/operations/kubernetes.md. */
import assert from "node:assert/strict";
import { until } from "../../support/harness/requests.ts";
import { HOST_NAME } from "./host.ts";
import type { Version } from "./images.ts";
import { type Operator, PODS } from "./operator.ts";

/** Three pods must fit on the guest's one processor. */
const VALUES = ["region=eu", "resources.requests.cpu=250m"];

interface Member {
  readonly id: string;
  readonly state: string;
}

/** Waits until three members are up. A pod that had lost its volume would be a fourth. */
function memberIds(operator: Operator): Promise<string[]> {
  const read = (): string[] | undefined => {
    const nodes: Member[] = JSON.parse(operator.gyre("status", "--json")).nodes;
    assert.equal(nodes.length, PODS.length);
    return nodes.every(({ state }) => state === "up")
      ? nodes.map(({ id }) => id).sort()
      : undefined;
  };
  return until("all members to be up", read, 300_000, 3_000);
}

function checkPods(operator: Operator, { tag }: Version): void {
  for (const pod of PODS) {
    const [status] = JSON.parse(operator.get(`pod/${pod}`, "{.status.containerStatuses}"));
    assert.ok(status.image.endsWith(`:${tag}`), `${pod} runs ${status.image}`);
    assert.ok(status.ready, `${pod} is not ready`);
    assert.equal(status.restartCount, 0, `${pod} has crashed, or failed a probe`);
  }
}

function checkPermissions(operator: Operator): void {
  const script = `id -u; stat -L -c '%n %u:%g' /data /data/gyre; stat -L -c '%n %u:%g %a' /secret/cluster-secret
    grep -o '^[^ ]* / [^ ]* r[ow]' /proc/mounts; grep -E '^(CapEff|NoNewPrivs|Seccomp):' /proc/1/status`;
  assert.deepEqual(operator.exec(PODS[1], script).split("\n"), [
    ...["1000", "/data 0:1000", "/data/gyre 1000:1000", "/secret/cluster-secret 0:1000 440"],
    ...["overlay / overlay ro", "CapEff:\t0000000000000000", "NoNewPrivs:\t1", "Seccomp:\t2"],
  ]);
}

/** A pod reaches a node through the Service's name, which may lead back to the pod itself. */
function checkServiceName(operator: Operator): void {
  const request = `exec 3<>/dev/tcp/gyre/7070
    printf 'GET /v1/kv/default/key-0 HTTP/1.1\\r\\nHost: gyre\\r\\nConnection: close\\r\\n\\r\\n' >&3; head -n 1 <&3`;
  assert.match(operator.exec(PODS[2], request), /^HTTP\/1.1 401 /);
}

export async function runChecks(operator: Operator, old: Version, today: Version): Promise<void> {
  operator.helm(old, VALUES);
  operator.createToken();
  const ids = await memberIds(operator);
  const check = async (version: Version, done: string): Promise<void> => {
    assert.deepEqual(await memberIds(operator), ids);
    operator.writeKeys();
    const keys = operator.checkKeys();
    checkPods(operator, version);
    console.log(
      `${Math.round(performance.now() / 1000)} s: ${done}, and ${keys} keys are read back`,
    );
  };
  checkPermissions(operator);
  checkServiceName(operator);
  await check(old, "the last release is installed");

  const address = operator.get(`pod/${PODS[1]}`, "{.status.podIP}");
  await operator.deletePods([PODS[1]]);
  assert.notEqual(operator.get(`pod/${PODS[1]}`, "{.status.podIP}"), address);
  await check(old, "a deleted pod returns as the same member at a new address");

  // The emulated processor is too slow for TLS between the pods.
  operator.helm(today, ["createCluster=false", "peerTls.enabled=false"]);
  await check(today, "Helm upgrades to today's chart and image");
  checkPermissions(operator);
  const warning = `Host ${HOST_NAME} in region eu runs nodes that count as 3 machines`;
  const isNamed = () => operator.gyre("status").includes(warning) || undefined;
  await until("gyre status to name the shared host", isNamed, 120_000, 3_000);

  await operator.deletePods(PODS);
  await check(today, "all pods are deleted at once, and find each other by name");
}
