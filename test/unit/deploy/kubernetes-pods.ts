/** The pods of deploy/kubernetes.yaml and of the Helm chart, as Kubernetes would start them. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseAllDocuments } from "yaml";

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
}

interface Container {
  readonly command: readonly string[];
  readonly args: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef?: { readonly fieldPath: string } };
  }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly lifecycle: {
    readonly preStop: { readonly exec: { readonly command: readonly string[] } };
  };
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
}

export interface Part {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly replicas: number;
    readonly serviceName: string;
    readonly podManagementPolicy: string;
    readonly template: {
      readonly spec: {
        readonly terminationGracePeriodSeconds: number;
        readonly containers: readonly [Container];
      };
    };
  };
}

const FILE = resolve(import.meta.dirname, "../../../deploy/kubernetes.yaml");
export const CHART = resolve(import.meta.dirname, "../../../deploy/helm/gyre");

export function readParts(text = readFileSync(FILE, "utf8")): Part[] {
  return parseAllDocuments(text).flatMap((each) => (each.toJS() as Part | null) ?? []);
}

/** The chart as the release `gyre`, with these arguments of `--set`. @throws Error with Helm's message. */
export function renderChart(...values: string[]): string {
  const flags = ["image.repository=gyre", ...values].flatMap((value) => ["--set", value]);
  const done = spawnSync("helm", ["template", "gyre", CHART, ...flags], { encoding: "utf8" });
  if (done.status !== 0) throw new Error(`Cannot render the chart: ${done.error ?? done.stderr}`);
  return done.stdout;
}

export interface Pod {
  readonly name: string;
  readonly container: Container;
  readonly environment: Readonly<Record<string, string>>;
}

/** The pods in ordinal order. `replicas` defaults to the manifest's value. */
export function planPods(replicas?: number, parts = readParts()): Pod[] {
  const set = parts.find((part) => part.kind === "StatefulSet");
  if (set === undefined) throw new Error("No StatefulSet");
  const [container] = set.spec.template.spec.containers;
  return Array.from({ length: replicas ?? set.spec.replicas }, (_, index) => {
    const name = `${set.metadata.name}-${index}`;
    const environment: Record<string, string> = {};
    const fields: Record<string, string> = {
      "metadata.name": name,
      "spec.nodeName": `worker-${index}`,
    };
    for (const { name: variable, value, valueFrom } of container.env) {
      const text = value ?? fields[valueFrom?.fieldRef?.fieldPath ?? ""] ?? "";
      // $(NAME) expands to a variable defined earlier.
      environment[variable] = text.replaceAll(
        /\$\((\w+)\)/g,
        (_, given) => environment[given] ?? "",
      );
    }
    return { name, container, environment };
  });
}
