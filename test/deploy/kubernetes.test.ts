import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import { resolveServeConfig } from "../../src/config/config.ts";
import { planPods, readParts } from "./kubernetes-pods.ts";

test("each pod has addresses of its own, under the Service that names the nodes", () => {
  const pods = planPods();
  const names = readParts().find((part) => part.kind === "StatefulSet")?.spec.serviceName;
  const urls = pods.map(({ environment }) => {
    const config = resolveServeConfig({ flags: {}, environment, file: null });
    expect(config.warnings).toEqual([]);
    // Kubernetes starts the second pod when the first is ready.
    expect(config.node.bootstrapExpect).toBe(1);
    return config.node.peerUrl;
  });
  expect(urls).toEqual(pods.map(({ name }) => `http://${name}.${names}:7071`));
  expect(readParts().map((part) => `${part.kind} ${part.metadata.name}`)).toContain(
    `Service ${names}`,
  );
});

test("pods start one after another", () => {
  const set = readParts().find((part) => part.kind === "StatefulSet");
  expect(set?.spec.podManagementPolicy).toBe("OrderedReady");
});

test("a pod keeps serving before it stops, and then has the 15 s that a stop may take", () => {
  const pod = readParts().find((part) => part.kind === "StatefulSet")?.spec.template.spec;
  const [program, seconds] = pod?.containers[0].lifecycle.preStop.exec.command ?? [];
  expect(program).toBe("sleep");
  expect(pod?.terminationGracePeriodSeconds).toBeGreaterThan(Number(seconds) + 15);
});

test("the manifest decides the number of nodes, and the guard covers its StatefulSet", () => {
  const read = (name: string) =>
    readFileSync(new URL(`../../deploy/${name}`, import.meta.url), "utf8");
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

test("the probes use the health listener, which responds even on a busy node", () => {
  for (const { container, environment } of planPods()) {
    const health = container.ports.find((port) => port.name === "health")?.containerPort;
    expect(environment["GYRE_HEALTH_LISTEN"]).toBe(`0.0.0.0:${health}`);
    const { startupProbe, livenessProbe, readinessProbe } = container;
    const asked = [startupProbe, livenessProbe, readinessProbe].map((probe) => probe.httpGet);
    expect(asked.map(({ path, port }) => `${port}${path}`)).toEqual([
      ...["health/livez", "health/livez", "health/readyz"],
    ]);
  }
});

test("the first pod creates the cluster unless FIRST_JOIN is set, and the others always join", () => {
  const directory = mkdtempSync(join(tmpdir(), "gyre-pods-"));
  try {
    writeFileSync(join(directory, "node"), '#!/bin/sh\necho "$GYRE_JOIN"\n');
    chmodSync(join(directory, "node"), 0o755);
    const joined = (more: Record<string, string>) =>
      planPods().map(({ container, environment }) => {
        const [shell = "", ...args] = [...container.command, ...container.args];
        const env = { ...environment, ...more, PATH: `${directory}:/usr/bin:/bin` };
        return spawnSync(shell, args, { env, encoding: "utf8" }).stdout.trim();
      });
    const all = "http://gyre-0.gyre-nodes:7071,http://gyre-1.gyre-nodes:7071";
    expect(joined({})).toEqual(["", all, all]);
    const other = "http://gyre-1.gyre-nodes:7071";
    expect(joined({ FIRST_JOIN: other })).toEqual([other, all, all]);
  } finally {
    rmSync(directory, { recursive: true });
  }
});
