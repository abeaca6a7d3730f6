/**
 * Makes the emulated guest the only host of a Kubernetes cluster, with containerd, the kubelet, kube-proxy and the CNI
 * plugin `bridge`. The control plane and CoreDNS run natively, on the guest's network, which has no route out.
 */
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { shellLine } from "../../../src/program/remote/command-line.ts";
import { until } from "../../support/harness/requests.ts";
import { type KubernetesApi, kubectl, SERVICE_RANGE } from "../kubernetes-api.ts";
import { ADDRESSES } from "../setup/machines.ts";
import type { Guest } from "../systemd/guest.ts";

/** The address of the bridge, which `Guest` assigns. */
export const CONTROL_PLANE = "10.0.0.254";
export const HOST_NAME = "machine-1";
const POD_RANGE = "10.244.0.0/24";

const CONTAINERD = `version = 2
root = "/opt/payload/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "gyre.example/pause:pause"
cni = { bin_dir = "/usr/lib/cni", conf_dir = "/opt/payload/host/cni" }
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
`;

const NETWORK = {
  cniVersion: "1.0.0",
  name: "pods",
  plugins: [
    {
      type: "bridge",
      isDefaultGateway: true,
      hairpinMode: true,
      ipam: { type: "host-local", subnet: POD_RANGE },
    },
  ],
};

const KUBELET = {
  apiVersion: "kubelet.config.k8s.io/v1beta1",
  kind: "KubeletConfiguration",
  address: ADDRESSES[0],
  // Only the campaign's own processes are on this network.
  authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
  authorization: { mode: "AlwaysAllow" },
  clusterDNS: [CONTROL_PLANE],
  clusterDomain: "cluster.local",
  runtimeRequestTimeout: "10m",
};

/** Adds the host's programs and settings to the folder that becomes /opt/payload. */
export function packHost(payload: string): void {
  const at = (name: string): string => join(payload, "host", name);
  mkdirSync(at("cni"), { recursive: true });
  for (const program of ["kubelet", "kube-proxy"]) {
    const path = execFileSync("bash", ["-c", `command -v ${program}`], { encoding: "utf8" });
    copyFileSync(path.trim(), at(program));
  }
  writeFileSync(at("containerd.toml"), CONTAINERD);
  writeFileSync(at("cni/pods.conflist"), JSON.stringify(NETWORK));
  writeFileSync(at("kubelet.json"), JSON.stringify(KUBELET));
}

export async function startControlPlane(api: KubernetesApi, directory: string): Promise<void> {
  api.run(["ip", "link", "set", "lo", "up"]);
  await api.start();
  const shared = [`--kubeconfig=${api.kubeconfig}`, "--leader-elect=false", "--secure-port=0"];
  await api.serve(
    // An emulated host under load can miss the default of 50 s, and its pods would then count as not ready.
    ["kube-controller-manager", ...shared, "--node-monitor-grace-period=10m"],
    ["kubectl", "get", "serviceaccount/default"],
  );
  // It has nothing to probe without a port. A pod that stays pending shows its failure.
  await api.serve(["kube-scheduler", ...shared], ["true"]);
  // The settings of kubeadm, without a server to forward other names to.
  const corefile = `.:53 {
    bind ${CONTROL_PLANE}
    ready 127.0.0.1:8181
    kubernetes cluster.local {
      kubeconfig ${api.kubeconfig} a
      ttl 30
    }
  }`;
  writeFileSync(join(directory, "Corefile"), corefile);
  await api.serve(["coredns"], ["curl", "-fs", "--noproxy", "*", "127.0.0.1:8181/ready"]);
}

export async function joinHost(api: KubernetesApi, guest: Guest): Promise<void> {
  const kubeconfig = api.run(["kubectl", "config", "view", "--flatten", "-o", "json"]);
  guest.run(`${shellLine(["echo", kubeconfig])} > /opt/payload/host/kubeconfig`);
  // A switch between processes is very costly under emulation, so the time slices are long.
  guest.must(`(cd /sys/kernel/debug/sched
    echo 100000000 > latency_ns; echo 25000000 > min_granularity_ns; echo NO_WAKEUP_PREEMPTION > features)`);
  guest.must(`cd /opt/payload/host
    modprobe -a overlay br_netfilter nf_conntrack; sysctl -q net.ipv4.ip_forward=1; ip route add default via ${CONTROL_PLANE}
    start() { systemd-run --quiet --same-dir --property Delegate=yes --property Restart=always --unit "$@"; }
    start pod-runtime containerd --config containerd.toml
    start kubelet ./kubelet --kubeconfig kubeconfig --config kubelet.json --node-ip ${ADDRESSES[0]}
    start kube-proxy ./kube-proxy --kubeconfig kubeconfig --cluster-cidr ${POD_RANGE} --bind-address ${ADDRESSES[0]}`);
  for (const range of [POD_RANGE, SERVICE_RANGE])
    api.run(["ip", "route", "add", range, "via", ADDRESSES[0]]);
  const ready = kubectl("wait", `node/${HOST_NAME}`, "--for=condition=Ready", "--timeout=60s");
  await until("the host", () => api.attempt(ready).status === 0 || undefined, 600_000, 3_000);
}

/**
 * Local volumes, to which the kubelet applies `fsGroup`, unlike to a hostPath. Each is a new file system, which belongs to
 * root and has a lost+found, as a cloud's disk does.
 */
export function addVolumes(api: KubernetesApi, guest: Guest, count: number): void {
  for (let index = 0; index < count; index++) {
    const path = `/mnt/volume-${index}`;
    guest.must(`truncate --size 20G ${path}.img; mkfs.ext4 -q -J size=16 -E nodiscard,lazy_journal_init ${path}.img
      mount --mkdir -o loop,noinit_itable ${path}.img ${path}`);
    const onHost = { key: "kubernetes.io/hostname", operator: "In", values: [HOST_NAME] };
    const volume = {
      apiVersion: "v1",
      kind: "PersistentVolume",
      metadata: { name: `volume-${index}` },
      spec: {
        capacity: { storage: "20Gi" },
        accessModes: ["ReadWriteOnce"],
        local: { path },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [onHost] }] } },
      },
    };
    api.run(kubectl("apply", "-f", "-"), {}, JSON.stringify(volume));
  }
}
