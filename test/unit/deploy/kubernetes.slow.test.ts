import { describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Ajv } from "ajv";
import { parse, parseAllDocuments } from "yaml";
import { resolveServeConfig } from "../../../src/config/config.ts";
import { VERSION } from "../../../src/config/node-config.ts";
import { CHART, type Part, type Pod, planPods, readParts, renderChart } from "./kubernetes-pods.ts";

const hasHelm = spawnSync("helm", ["version"]).status === 0;
const chart = (...values: string[]) => readParts(renderChart(...values));

describe("kubernetes.yaml", () => checkPods(readParts));
describe.skipIf(!hasHelm)("the rendered chart", () => checkPods(chart));

function checkPods(parts: () => Part[]): void {
  test("each pod has addresses of its own, under the Service that names the nodes", () => {
    const pods = planPods(undefined, parts());
    const names = parts().find((part) => part.kind === "StatefulSet")?.spec.serviceName;
    const urls = pods.map(({ environment }) => {
      const config = resolveServeConfig({ flags: {}, environment, file: null });
      expect(config.warnings).toEqual([]);
      return config.node.peerUrl;
    });
    expect(urls).toEqual(pods.map(({ name }) => `http://${name}.${names}:7071`));
    expect(parts().map((part) => `${part.kind} ${part.metadata.name}`)).toContain(
      `Service ${names}`,
    );
  });

  test("no pod waits for one that Kubernetes has not started", () => {
    const policy = parts().find((part) => part.kind === "StatefulSet")?.spec.podManagementPolicy;
    const expected = planPods(undefined, parts()).map(
      ({ environment }) =>
        resolveServeConfig({ flags: {}, environment, file: null }).node.bootstrapExpect,
    );
    expect([policy, expected]).toEqual(["Parallel", [3, 3, 3]]);
  });

  test("every pod needs tokens, has the same founders, and leaves TLS between nodes at its default", () => {
    for (const { environment } of planPods(undefined, parts())) {
      expect(resolveServeConfig({ flags: {}, environment, file: null }).node).toMatchObject({
        founders: [0, 1, 2].map((index) => `http://gyre-${index}.gyre-nodes:7071`),
        join: [],
        autoReplace: true,
        open: false,
        loopbackOnly: false,
      });
      expect(environment["GYRE_PEER_TLS"]).toBeUndefined();
    }
  });

  test("a pod keeps serving before it stops, and then has the 15 s that a stop may take", () => {
    const pod = parts().find((part) => part.kind === "StatefulSet")?.spec.template.spec;
    const [program, seconds] = pod?.containers[0].lifecycle.preStop.exec.command ?? [];
    expect(program).toBe("sleep");
    expect(pod?.terminationGracePeriodSeconds).toBeGreaterThan(Number(seconds) + 15);
  });

  test("the probes use the health listener, which responds even on a busy node", () => {
    for (const { container, environment } of planPods(undefined, parts())) {
      const health = container.ports.find((port) => port.name === "health")?.containerPort;
      expect(environment["GYRE_HEALTH_LISTEN"]).toBe(`0.0.0.0:${health}`);
      const { startupProbe, livenessProbe, readinessProbe } = container;
      const asked = [startupProbe, livenessProbe, readinessProbe].map((probe) => probe.httpGet);
      expect(asked.map(({ path, port }) => `${port}${path}`)).toEqual([
        ...["health/livez", "health/livez", "health/readyz"],
      ]);
    }
  });
}

/** Runs each pod's script with a stand-in for the program, which prints one variable. */
function variableAtStart(pods: readonly Pod[], name: string, more: Record<string, string> = {}) {
  const directory = mkdtempSync(join(tmpdir(), "gyre-pods-"));
  try {
    for (const program of ["node", "gyre"])
      writeFileSync(join(directory, program), `#!/bin/sh\necho "$${name}"\n`, { mode: 0o755 });
    return pods.map(({ container, environment }) => {
      const [shell = "", ...args] = [...container.command, ...container.args];
      const env = { ...environment, ...more, PATH: `${directory}:/usr/bin:/bin` };
      const { status, stdout, stderr } = spawnSync(shell, args, { env, encoding: "utf8" });
      return status === 0 ? stdout.trim() : `failed: ${stderr}`;
    });
  } finally {
    rmSync(directory, { recursive: true });
  }
}

const SEEDS = "http://gyre-0.gyre-nodes:7071,http://gyre-1.gyre-nodes:7071";

test("the manifest decides the number of nodes, and the guard covers its StatefulSet", () => {
  const read = (name: string) =>
    readFileSync(new URL(`../../../deploy/${name}`, import.meta.url), "utf8");
  const set = readParts().find((part) => part.kind === "StatefulSet");
  // Without the field, an apply would reduce an existing installation to one node.
  expect(set?.spec.replicas).toBe(3);
  // The next apply would undo that command.
  expect(read("README.md")).not.toContain("kubectl scale");
  const [policy, binding] = parseAllDocuments(read("kubernetes-guard.yaml")).map((each) =>
    each.toJS(),
  );
  expect(set?.metadata).toMatchObject({
    labels: policy.spec.matchConstraints.objectSelector.matchLabels,
  });
  expect(binding.spec).toEqual({ policyName: policy.metadata.name, validationActions: ["Deny"] });
});

test("the chart has the program's version, and its defaults fit its schema", () => {
  const read = (name: string) => parse(readFileSync(join(CHART, name), "utf8"));
  expect(read("Chart.yaml")).toMatchObject({ version: VERSION, appVersion: VERSION });
  const validate = new Ajv({ strict: false }).compile(read("values.schema.json"));
  expect([validate(read("values.yaml")), validate.errors]).toEqual([true, null]);
});

describe.skipIf(!hasHelm)("the chart", () => {
  const pods = (...values: string[]) => planPods(undefined, chart(...values));
  const ALL = [
    "monitoring.enabled=true,monitoring.tokenSecret=metrics,peerTls.existingSecret=tls",
    "backup.enabled=true,backup.repository=s3://b/p,backup.tokenSecret=t,backup.credentialsSecret=aws",
  ];

  test("passes helm lint", () => {
    const flags = ["image.repository=gyre", ...ALL].flatMap((value) => ["--set", value]);
    const { status, stdout } = spawnSync("helm", ["lint", "--strict", CHART, ...flags]);
    expect([status, String(stdout)]).toEqual([0, expect.stringContaining("0 chart(s) failed")]);
  });

  test.each(["1shop", "shop.eu"])("refuses the release name %s", (name) => {
    const { stderr } = spawnSync("helm", [
      "template",
      name,
      CHART,
      "--set",
      "image.repository=gyre",
    ]);
    expect(String(stderr)).toContain("cannot name a Service");
  });

  test("renders the same twice, without a secret, and says how to create that", () => {
    const text = renderChart(...ALL);
    expect(renderChart(...ALL)).toBe(text);
    expect(text).toContain("create secret generic gyre-cluster-secret");
    expect(
      readParts(text)
        .map(({ kind }) => kind)
        .sort(),
    ).toEqual([
      ...[
        "CronJob",
        "CronJob",
        "NetworkPolicy",
        "PodDisruptionBudget",
        "PrometheusRule",
        "Service",
        "Service",
      ],
      ...[
        "ServiceMonitor",
        "StatefulSet",
        "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding",
      ],
    ]);
  });

  test("requires tokens, and otherwise admits only labelled pods", () => {
    const isOpen = (...values: string[]) =>
      pods(...values).map(({ environment }) => {
        const { node } = resolveServeConfig({ flags: {}, environment, file: null });
        return node.open || node.loopbackOnly;
      });
    expect([isOpen()[0], renderChart().includes("gyre-client")]).toEqual([false, false]);
    const open = "allowAnonymous=true";
    expect([isOpen(open)[0], renderChart(open).includes("gyre-client")]).toEqual([true, true]);
  });

  const START = "GYRE_FOUNDERS|$GYRE_JOIN";

  test("gives all pods the same founders", () => {
    expect(variableAtStart(pods(), START)).toEqual(
      new Array(3).fill(`${SEEDS},http://gyre-2.gyre-nodes:7071|`),
    );
    expect(variableAtStart(pods("replicas=1"), START)).toEqual(["http://gyre-0.gyre-nodes:7071|"]);
  });

  test("restarts no pod when it grows beyond three", () => {
    expect(pods("replicas=40")[0]).toEqual(pods()[0]);
  });

  test("lets no pod create a cluster with join, or without createCluster", () => {
    expect(variableAtStart(pods("createCluster=false"), START)[0]).toBe(`|${SEEDS}`);
    expect(variableAtStart(pods("join={http://a.eu:7071}", "advertiseDomain=us"), START)[0]).toBe(
      "|http://gyre-0.us:7071,http://gyre-1.us:7071,http://a.eu:7071",
    );
  });

  test.each([
    ["peerTls.auto=true", "GYRE_PEER_TLS", "auto"],
    ["env.GYRE_AUTO_REPLACE=false", "GYRE_AUTO_REPLACE", "false"],
    ["peerTls.enabled=false", "GYRE_PEER_TLS", "off"],
    ["https.existingSecret=web", "GYRE_HTTPS_CERT", "/https/tls.crt"],
  ])("passes %s on", (value, variable, wanted) => {
    const planned = pods(value, "replicas=1,createCluster=false");
    expect(variableAtStart(planned, variable)).toEqual([wanted]);
  });

  test("takes the zone from the machine, and otherwise gives each pod its own", () => {
    expect(variableAtStart(pods(), "GYRE_ZONE")).toEqual(["gyre-0", "gyre-1", "gyre-2"]);
    expect(variableAtStart(pods(), "GYRE_ZONE", { POD_ZONE: "EU.west_1a" })[0]).toBe("eu-west-1a");
  });

  test("tells each pod its host, as the manifest does", () => {
    const hosts = ["worker-0", "worker-1", "worker-2"];
    expect(variableAtStart(planPods(), "GYRE_HOST_NAME")).toEqual(hosts);
    const planned = pods("createCluster=false");
    expect(variableAtStart(planned, "GYRE_HOST_NAME")).toEqual(hosts);
    expect(variableAtStart(planned, "GYRE_HOST_NAME", { GYRE_HOST_NAME: "own" })[0]).toBe("own");
  });

  test("holds the alert rules, with its own links and age of backups", () => {
    const values = "monitoring.docsUrl=https://wiki.example/gyre/,monitoring.backupAgeSeconds=3600";
    const rules = readFileSync(join(CHART, "alerts.yaml"), "utf8")
      .replaceAll(": docs/", ": https://wiki.example/gyre/")
      .replace("> on (job) gyre:backup_age_max:seconds", "> 3600");
    expect(rules).toContain("> 3600");
    expect(chart(...ALL, values).find(({ kind }) => kind === "PrometheusRule")?.spec).toEqual(
      parse(rules),
    );
  });

  test("leaves the age of backups to their interval by default", () => {
    expect(chart(...ALL).find(({ kind }) => kind === "PrometheusRule")?.spec).toEqual(
      parse(readFileSync(join(CHART, "alerts.yaml"), "utf8")),
    );
  });

  test.each([
    ["image.repository=", "Set image.repository"],
    ["replica=4", "'replica' not allowed"],
    ["region=EU", "/region"],
    ["backup.enabled=true", "/backup/repository"],
    ["monitoring.enabled=true", "/monitoring/tokenSecret"],
    ["env.GYRE_REGION=eu", "env.GYRE_REGION is set by the chart"],
    ["backup.deadlineSeconds=0", "/backup/deadlineSeconds"],
    ["env.GYRE_FOUNDERS=http://a:7071", "env.GYRE_FOUNDERS is set by the chart"],
    ["image.repository=r/g:1,image.tag=two", "has a tag or a digest"],
    ["podLabels.app\\.kubernetes\\.io/name=shop", "is set by the chart"],
    ["commonAnnotations.gyre/shrink-to=one", "use kubectl annotate"],
    ["https.only=true", "https.existingSecret"],
    ["https.existingSecret=web,https.only=false", "a certificate now closes plain HTTP"],
    ["peerTls.enabled=false,peerTls.auto=true", "remove peerTls.auto"],
    ["service.ipFamilies={IPv6}", "set ipv6 to true"],
  ])("refuses %s", (value, message) => {
    expect(() => renderChart(value)).toThrow(message);
  });
});
