/** The values that fit the chart to a Kubernetes cluster. kubernetes.slow.test.ts has the start of its pods. */
import { describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { resolveServeConfig } from "../../../src/config/config.ts";
import { machineListeners } from "../../../src/config/config-members.ts";
import { planPods, readParts, renderChart } from "./kubernetes-pods.ts";

const JOBS = [
  "monitoring.enabled=true,monitoring.tokenSecret=metrics",
  "backup.enabled=true,backup.repository=s3://b/p,backup.tokenSecret=t,backup.credentialsSecret=aws",
];
const NODE = "StatefulSet gyre.spec.template";
const BACKUP = "CronJob gyre-backup.spec.jobTemplate.spec.template";

/** Returns a function that finds a field by a path such as `Service gyre.spec.ports.0`. */
function render(...values: string[]): (path: string) => unknown {
  const parts = readParts(renderChart(...JOBS, ...values));
  const byName = Object.fromEntries(
    parts.map((part) => [`${part.kind} ${part.metadata.name}`, part]),
  );
  return (path) => (path === "" ? parts : path.split(".").reduce<unknown>(field, byName));
}

const field = (value: unknown, key: string): unknown => Object(value)[key];

describe.skipIf(spawnSync("helm", ["version"]).status !== 0)("the chart", () => {
  test("renders the same without the values that its first version lacked, as after --reuse-values", () => {
    const pod = ["affinity", "podLabels", "extraVolumes", "extraVolumeMounts"];
    const missing = [
      ...[
        "enabled",
        "nameOverride",
        "fullnameOverride",
        "peerTls.auto",
        "peerTls.enabled",
        "https",
        "ipv6",
        "service",
      ],
      ...["commonLabels", "commonAnnotations", "platformAssignsIds", "podSecurityContext"],
      ...["securityContext", "serviceAccountName", "serviceAccount", "backup.podAnnotations"],
      "hostSpread",
      "cores",
      ...pod.flatMap((key) => [key, `backup.${key}`]),
    ];
    const at = render(...missing.map((key) => `${key}=null`));
    expect(at("")).toEqual(render()(""));
    expect(at(`${NODE}.spec.securityContext`)).toMatchObject({ runAsUser: 1000, fsGroup: 1000 });
  });

  test("with cores, names and opens every port of the members, and gives each its resources", () => {
    const values = ["cores=3,region=eu,https.existingSecret=tls,resources.requests.cpu=500m"];
    const at = render(...values);
    const [{ environment, container } = expect.unreachable()] = planPods(
      1,
      readParts(renderChart(...values)),
    );
    const config = resolveServeConfig({ flags: {}, environment, file: null });
    expect([config.cores, config.node.machine]).toEqual([3, "gyre-0-eu"]);
    const ports = machineListeners(config, 3).map(({ address }) => address.port);
    expect(container.ports.map(({ containerPort }) => containerPort).sort()).toEqual(ports.sort());
    const opened = JSON.stringify(at("NetworkPolicy gyre.spec.ingress"));
    // The last one is the peer port of a fourth member that still drains.
    for (const port of [...ports, 7371]) expect(opened).toContain(`{"port":${port}}`);
    expect(at("Service gyre-nodes.spec.ports")).toContainEqual({ name: "peers-2", port: 7271 });
    expect(at(`${NODE}.spec.containers.0.resources`)).toEqual({
      requests: { cpu: "1500m", memory: "1536Mi" },
      limits: { memory: "6Gi" },
    });
  });

  test("keeps pods off each other's hosts, only by choice at the cost of a pending pod", () => {
    const anti = `${NODE}.spec.affinity.podAntiAffinity`;
    const at = render();
    const term = {
      topologyKey: "kubernetes.io/hostname",
      labelSelector: at("StatefulSet gyre.spec.selector"),
    };
    expect(at(anti)).toEqual({
      preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: term }],
    });
    const required = "requiredDuringSchedulingIgnoredDuringExecution";
    const own = `affinity.podAntiAffinity.${required}[0].topologyKey=rack`;
    expect(render("hostSpread=required", own)(anti)).toEqual({
      [required]: [{ topologyKey: "rack" }, term],
    });
  });

  test("labels and annotates every object, but leaves alone what Kubernetes cannot change", () => {
    const at = render(
      "commonLabels.team=a,commonAnnotations.owner=b,serviceAccount.create=true,enabled=true",
      "podLabels.team=c,podAnnotations.mesh=on,backup.podLabels.job=d,backup.podAnnotations.mesh=off",
    );
    for (const part of at("") as unknown[]) {
      expect(part).toMatchObject({
        metadata: { labels: { team: "a" }, annotations: { owner: "b" } },
      });
    }
    expect(at(`${NODE}.metadata`)).toMatchObject({
      labels: { team: "c" },
      annotations: { mesh: "on" },
    });
    expect(at(`${BACKUP}.metadata`)).toMatchObject({
      labels: { team: "a", job: "d" },
      annotations: { mesh: "off" },
    });
    expect(at(`${BACKUP}.spec.serviceAccountName`)).toBe(at("ServiceAccount gyre.metadata.name"));
    expect(at("StatefulSet gyre.spec.selector.matchLabels")).toEqual({
      "app.kubernetes.io/name": "gyre",
      "app.kubernetes.io/instance": "gyre",
      "app.kubernetes.io/component": "node",
    });
    expect(at("StatefulSet gyre.spec.volumeClaimTemplates.0.metadata")).toEqual({ name: "data" });
  });

  test("gives both kinds of pod their security contexts, account, affinity and volumes", () => {
    const own = (prefix: string, name: string) => [
      `${prefix}affinity.${name}.a=b,${prefix}extraVolumes[0].name=${name}`,
      `${prefix}extraVolumeMounts[0].name=${name},${prefix}extraVolumeMounts[0].mountPath=/more`,
    ];
    const at = render(
      "platformAssignsIds=true,podSecurityContext.runAsGroup=0,serviceAccountName=shop",
      "securityContext.readOnlyRootFilesystem=false",
      ...own("", "node"),
      ...own("backup.", "job"),
    );
    for (const [name, pod] of Object.entries({ node: NODE, job: BACKUP })) {
      expect(at(`${pod}.spec.securityContext`)).toEqual({
        runAsNonRoot: true,
        runAsGroup: 0,
        fsGroupChangePolicy: "OnRootMismatch",
        seccompProfile: { type: "RuntimeDefault" },
      });
      expect(at(`${pod}.spec.containers.0.securityContext`)).toMatchObject({
        readOnlyRootFilesystem: false,
        allowPrivilegeEscalation: false,
      });
      expect(at(`${pod}.spec.serviceAccountName`)).toBe("shop");
      expect(at(`${pod}.spec.affinity.${name}`)).toEqual({ a: "b" });
      expect(at(`${pod}.spec.volumes`)).toContainEqual({ name });
      expect(at(`${pod}.spec.containers.0.volumeMounts`)).toContainEqual({
        name,
        mountPath: "/more",
      });
    }
  });

  test("under another name, admits its own pods and keeps a job that the alerts match", () => {
    const at = render("nameOverride=store,fullnameOverride=kv");
    const app = { "app.kubernetes.io/name": "store" };
    expect(at("StatefulSet kv.spec.template.metadata.labels")).toMatchObject(app);
    expect(at("NetworkPolicy kv.spec.ingress.1.from.0.podSelector.matchLabels")).toMatchObject(app);
    expect(at("ServiceMonitor kv.spec.endpoints.0.relabelings.0.replacement")).toContain(
      "/kv-gyre",
    );
  });

  test("with https.allowPlain, serves both, also with the values of 0.8.0", () => {
    const at = render("https.existingSecret=web,https.allowPlain=true,https.only=false");
    expect(at("Service gyre.spec.ports")).toMatchObject([{ port: 7070 }, { port: 443 }]);
    expect(at("NetworkPolicy gyre.spec.ingress.0")).toEqual({ ports: [{ port: 7070 }] });
  });

  test("begins a repository only in a job that is never scheduled", () => {
    const at = render();
    const args = at(`${BACKUP}.spec.containers.0.args`) as string[];
    const begin = BACKUP.replace("gyre-backup", "gyre-begin");
    expect(args).not.toContain("--new-repository");
    expect(at(`${begin}.spec.containers.0.args`)).toEqual(args.toSpliced(3, 0, "--new-repository"));
    expect(at(`${begin}.metadata`)).toEqual(at(`${BACKUP}.metadata`));
    expect(at("CronJob gyre-begin.spec.suspend")).toBe(true);
    expect(at("CronJob gyre-backup.spec.suspend")).toBeUndefined();
  });

  test("with a certificate, exposes no plain port, and still lets the backup job in", () => {
    const at = render("https.existingSecret=web,service.type=LoadBalancer");
    expect(at("Service gyre.spec")).toMatchObject({
      type: "LoadBalancer",
      ports: [{ port: 443, targetPort: "https" }],
    });
    expect(at("NetworkPolicy gyre.spec.ingress")).toMatchObject([
      { ports: [{ port: 7443 }] },
      { ports: [{ port: 7070 }, { port: 7071 }], from: [{}] },
      { ports: [{ port: 7072 }] },
    ]);
    expect(at(`${BACKUP}.spec.containers.0.env.0.value`)).toBe("http://gyre-plain:7070");
    expect(at("Service gyre-plain.spec.ports.0.port")).toBe(7070);
    expect(at("Service gyre-plain.spec.type")).toBeUndefined();
    // No subPath, which would keep a renewal out.
    const mount = { name: "https", mountPath: "/https", readOnly: true };
    expect(at(`${NODE}.spec.containers.0.volumeMounts`)).toContainEqual(mount);
  });

  test("sets options that a node accepts, and with ipv6 all its listeners use that", () => {
    const values = "ipv6=true,service.ipFamilies={IPv6},https.existingSecret=web,peerTls.auto=true";
    const parts = readParts(renderChart(values, "peerTls.existingSecret=old"));
    const environment = planPods(1, parts)[0]?.environment ?? {};
    const any = { host: "::" };
    expect(resolveServeConfig({ flags: {}, environment, file: null })).toMatchObject({
      listen: any,
      peerListen: any,
      healthListen: any,
      https: { listen: any },
      peerTls: { isAuto: true, certFile: "/tls/tls.crt" },
      warnings: [],
    });
    const service = { spec: { ipFamilies: ["IPv6"] } };
    expect(parts.filter(({ kind }) => kind === "Service")).toMatchObject(
      new Array(3).fill(service),
    );
  });

  test.each([
    ["r:5000/g,image.tag=one", "r:5000/g:one"],
    ["r/g:one", "r/g:one"],
    ["r/g:one@sha256:ab", "r/g:one@sha256:ab"],
    ["r/g:one@sha256,image.tag=ab", "r/g:one@sha256:ab"],
  ])("takes the image from image.repository=%s", (value, image) => {
    expect(render(`image.repository=${value}`)(`${NODE}.spec.containers.0.image`)).toBe(image);
  });
});
