/**
 * Installs and upgrades the chart at a real Kubernetes API server, and runs the pods that it stores as local processes.
 * No kubelet, scheduler or network plugin runs: the campaign `kubelet` has those.
 *
 *     npm run campaign -- helm [--chart FILE]
 *
 * Needs `helm`, `kube-apiserver`, `kubectl`, `etcd`, `etcdctl` and `weed` on the PATH:
 * `micromamba create -p DIR -c conda-forge kubernetes-helm kubernetes-server kubernetes-client etcd seaweedfs`.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { readCommandLine } from "../support/command-line.ts";
import { installGyre } from "../support/harness/installed-gyre.ts";
import { LocalPods } from "../support/harness/local-pods.ts";
import { ask, until } from "../support/harness/requests.ts";
import type { ServeNode } from "../support/harness/serve-node.ts";
import { CHART, type Pod, planPods, readParts } from "../unit/deploy/kubernetes-pods.ts";
import { helmUpgrade, KubernetesApi, kubectl } from "./kubernetes-api.ts";
import { BUCKET, startS3Server } from "./s3-servers.ts";

const { chart = CHART } = await readCommandLine({
  name: "npm run campaign -- helm",
  description:
    "Installs the chart at a Kubernetes API server, and runs its pods as local processes",
  options: {
    chart: {
      type: "text",
      hint: "FILE",
      description: "A packaged chart, instead of deploy/helm/gyre",
    },
  },
});

const directory = mkdtempSync(join(tmpdir(), "gyre-helm-"));
const at = (name: string): string => join(directory, name);
const stops: (() => Promise<unknown>)[] = [];

const api = new KubernetesApi({ directory, address: "127.0.0.1" });
const attempt = api.attempt.bind(api);
const run = api.run.bind(api);
const helm = (...values: string[]): string[] =>
  helmUpgrade(chart, ["image.repository=gyre", ...values]);

const readSecret = (): string =>
  atob(
    run(kubectl("get", "secret", "gyre-cluster-secret", "-o", "jsonpath={.data.cluster-secret}")),
  );

/** Stand-ins for the Prometheus Operator's definitions, which accept any fields. */
function defineMonitoringKinds(): void {
  for (const kind of ["ServiceMonitor", "PrometheusRule"]) {
    const [plural, group] = [`${kind.toLowerCase()}s`, "monitoring.coreos.com"];
    const schema = {
      openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true },
    };
    const versions = [{ name: "v1", served: true, storage: true, schema }];
    const definition = {
      apiVersion: "apiextensions.k8s.io/v1",
      kind: "CustomResourceDefinition",
      metadata: { name: `${plural}.${group}` },
      spec: { group, scope: "Namespaced", names: { kind, plural }, versions },
    };
    run(kubectl("apply", "-f", "-"), {}, JSON.stringify(definition));
  }
}

async function checkGuard(): Promise<void> {
  const scale = kubectl("scale", "statefulset/gyre", "--replicas=0", "--dry-run=server");
  await until(
    "the guard to take effect",
    () => attempt(scale).stderr.includes("Gyre runs 3 nodes") || undefined,
  );
  run(helm("replicas=5"));
  assert.match(attempt(helm()).stderr, /Gyre runs 5 nodes, and this change would leave 3/);
  const annotate = (text: string) => run(kubectl("annotate", "statefulset/gyre", text));
  annotate("gyre/shrink-to=4");
  assert.match(attempt(helm()).stderr, /Gyre runs 5 nodes/);
  run(helm("replicas=4"));
  const shrunk = JSON.parse(run(["helm", "status", "gyre", "-n", "shop", "-o", "json"])).version;
  assert.match(attempt(helm("replicas=5")).stderr, /An earlier shrink is still confirmed/);
  annotate("gyre/shrink-to-");
  run(helm("replicas=5"));
  const rollback = attempt(["helm", "rollback", "gyre", String(shrunk), "-n", "shop"]);
  assert.match(rollback.stderr, /Gyre runs 5 nodes, and this change would leave 4/);
  annotate("gyre/shrink-to=3");
  run(helm());
  annotate("gyre/shrink-to-");
  console.log("the guard refuses to shrink, also in a rollback, unless an annotation confirms it");
}

function checkSecret(secret: string): void {
  assert.match(secret, /^[0-9a-f]{64}\n$/);
  assert.equal(readSecret(), secret);
  run(["helm", "uninstall", "gyre", "-n", "shop"]);
  run(helm());
  assert.equal(readSecret(), secret);
  run(kubectl("delete", "secret", "gyre-cluster-secret"));
  assert.match(attempt(helm()).stderr, /The Secret gyre-cluster-secret is missing/);
  run(
    kubectl(
      "create",
      "secret",
      "generic",
      "gyre-cluster-secret",
      `--from-file=cluster-secret=${at("secret")}`,
    ),
  );
  run(helm());
  assert.equal(readSecret(), secret);
  console.log("the secret survives upgrades and a reinstall, and a missing one is not replaced");
}

/** Starts a pod as the API server stores it. */
function startPod(local: LocalPods, index: number): ServeNode {
  const parts = readParts(run(kubectl("get", "statefulset/gyre", "-o", "yaml")));
  const node = local.start(planPods(undefined, parts)[index] as Pod, {
    GYRE_CLUSTER_SECRET_FILE: at("secret"),
  });
  stops.push(() => node.stop());
  return node;
}

/** Runs a command as `kubectl exec gyre-1` would. */
function gyreIn(local: LocalPods, token: string, ...words: string[]) {
  const url = `http://${local.here("gyre:7070", "gyre-1")}`;
  return attempt([at("bin/gyre"), ...words], { GYRE_URL: url, GYRE_TOKEN: token });
}

/** The first pod must not create a second cluster, and must take its old place without an operator. */
async function checkLostVolume(local: LocalPods, first: ServeNode, admin: string): Promise<void> {
  await first.stop();
  rmSync(at("gyre-0"), { recursive: true });
  const node = startPod(local, 0);
  await node.ready(120_000);
  assert.equal(gyreIn(local, admin, "cluster", "ring", "--wait").status, 0);
  assert.equal(JSON.parse(gyreIn(local, admin, "status", "--json").stdout).nodes.length, 3);
  assert.equal(gyreIn(local, admin, "get", "key", "--consistency", "all").stdout, "value");
  console.log("a first pod that has lost its volume joins, and takes the old member's place");
}

/** The cluster is backed up, and then moves to another repository, as the manual describes. */
async function runBackupJobs(local: LocalPods, token: string, values: string[]): Promise<void> {
  const seaweed = await startS3Server("seaweedfs", at("seaweed"));
  stops.push(seaweed.stop);
  const runJob = (name: string) => {
    const create = ["create", "job", "once", `--from=cronjob/${name}`, "--dry-run=server"];
    const path = "jsonpath={.spec.template.spec.containers[0]}";
    const { command, args, env } = JSON.parse(run(kubectl(...create, "-o", path)));
    assert.deepEqual(env[1].valueFrom.secretKeyRef, { name: "backup-token", key: "token" });
    const variables = { [env[0].name]: local.here(env[0].value, "gyre-1"), [env[1].name]: token };
    const environment = { ...variables, ...seaweed.environment("writer"), PATH: local.path };
    return attempt([...command, ...args], environment);
  };
  const mustRun = (name: string): void => {
    const { status, stderr } = runJob(name);
    assert.equal(status, 0, stderr);
  };
  mustRun("gyre-backup");
  run(helm(...values, `backup.repository=s3://${BUCKET}/second`));
  assert.match(runJob("gyre-backup").stderr, /--new-repository/);
  mustRun("gyre-begin");
  mustRun("gyre-backup");
}

try {
  await api.start();
  defineMonitoringKinds();
  console.log(run(helm()));
  const secret = readSecret();
  writeFileSync(at("secret"), secret);
  await checkGuard();
  checkSecret(secret);
  const values = [
    "monitoring.enabled=true,monitoring.tokenSecret=metrics-token",
    `backup.enabled=true,backup.repository=s3://${BUCKET}/gyre,backup.tokenSecret=backup-token`,
    `backup.credentialsSecret=aws,backup.encryptTo={${await identityToRecipient(await generateX25519Identity())}}`,
  ];
  run(helm(...values));
  installGyre(directory);
  const local = await LocalPods.create(3, directory);
  const pods = [0, 1, 2].map((index) => startPod(local, index));
  for (const pod of pods) await pod.ready(120_000);
  const gyre = (token: string, ...words: string[]): string => {
    const { status, stdout, stderr } = gyreIn(local, token, ...words);
    assert.equal(status, 0, stdout + stderr);
    return stdout.trim();
  };
  const admin = gyre(
    "",
    "token",
    "create",
    "operator",
    "--allow",
    "admin",
    "--cluster-secret-file",
    at("secret"),
  );
  // Not before the first token, because these pods listen on loopback.
  assert.equal(
    (await ask(`http://${local.here("gyre-0:7070", "")}/v1/kv/default/key`)).status,
    401,
  );
  gyre(admin, "put", "key", "value", "--consistency", "all");
  const authorization = `Bearer ${gyre(admin, "token", "create", "prometheus", "--allow", "metrics")}`;
  const scraped = await fetch(`http://${local.here("gyre-2:7072", "")}/metrics`, {
    headers: { authorization },
  });
  assert.match(await scraped.text(), /^gyre_members\{state="up"\} 3$/m);
  const backups = gyre(admin, "token", "create", "backups", "--allow", "backup");
  await runBackupJobs(local, backups, values);
  const examined = await until("the backup to be known", () => {
    const text = gyre(admin, "doctor", "--ignore", "disk-space");
    return text.includes("(backup)") ? undefined : text;
  });
  assert.equal(examined, "Examined 3 members: nothing to mend");
  console.log("the pods form a cluster that needs tokens, and the backup jobs add restore points");
  await checkLostVolume(local, pods[0] as ServeNode, admin);
} finally {
  for (const stop of stops.reverse()) await stop();
  await api.stop();
  rmSync(directory, { recursive: true, force: true });
}
