/** What the campaign needs of the machine, as `lackOf` takes it. */
export const NEEDS = [
  ...["root", "history", "debootstrap", "qemu-system-x86_64", "mkfs.ext4", "ip", "ssh"],
  ...["buildah", "curl", "helm", "kubectl", "etcd", "etcdctl", "coredns"],
  ...["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"],
];
