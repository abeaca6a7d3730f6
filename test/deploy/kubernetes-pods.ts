/** The pods that deploy/kubernetes.yaml makes, as Kubernetes would start them. */
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { parseAllDocuments } from "yaml";

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
}

interface Container {
  readonly command: readonly string[];
  readonly args: readonly string[];
  readonly env: readonly { readonly name: string; readonly value?: string }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly lifecycle: {
    readonly preStop: { readonly exec: { readonly command: readonly string[] } };
  };
  readonly startupProbe: Probe;
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
}

interface Part {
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

const FILE = resolve(import.meta.dirname, "../../deploy/kubernetes.yaml");

export function readParts(): Part[] {
  return parseAllDocuments(readFileSync(FILE, "utf8")).map((each) => each.toJS() as Part);
}

export interface Pod {
  readonly name: string;
  readonly container: Container;
  readonly environment: Readonly<Record<string, string>>;
}

/** The pods in ordinal order. `replicas` defaults to the manifest's value. */
export function planPods(replicas?: number): Pod[] {
  const set = readParts().find((part) => part.kind === "StatefulSet");
  if (set === undefined) throw new Error("No StatefulSet");
  const [container] = set.spec.template.spec.containers;
  return Array.from({ length: replicas ?? set.spec.replicas }, (_, index) => {
    const name = `${set.metadata.name}-${index}`;
    const environment: Record<string, string> = {};
    // $(NAME) expands to a variable defined earlier.
    for (const { name: variable, value = name } of container.env)
      environment[variable] = value.replaceAll(
        /\$\((\w+)\)/g,
        (_, given) => environment[given] ?? "",
      );
    return { name, container, environment };
  });
}
