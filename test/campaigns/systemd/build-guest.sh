#!/bin/bash
# Installs Debian 12 with systemd, Docker and the CNI plugins into the new folder $1, from the mirror that this machine's apt uses.
set -eu
tree=$1
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1)
eval "$(apt-config shell proxy Acquire::http::Proxy)"
if [ -n "${proxy:-}" ]; then export http_proxy=$proxy; fi
# A mount namespace keeps debootstrap's mounts off this machine.
unshare --mount debootstrap --variant=minbase --include=libatomic1 bookworm "$tree" ${mirror:+"$mirror"}
# The bare system stands in for the image debian:bookworm-slim. Images are built without a network, so it has the
# library that the Dockerfile installs for Node, and no package sources.
tar -C "$tree" --exclude=./var/{cache/apt,lib/apt/lists}/'*' --exclude=./etc/apt/sources.list \
  --exclude=./usr/share/{doc,man,locale,info} -cf "$tree.tar" .
mv "$tree.tar" "$tree/opt/slim.tar"

printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$tree/usr/sbin/policy-rc.d" # Packages start no service.
cp /etc/hosts "$tree/etc/hosts"
mkdir -p "$tree/etc/initramfs-tools/conf.d"
echo MODULES=list >"$tree/etc/initramfs-tools/conf.d/small"
printf '%s\n' virtio_pci virtio_blk ext4 >"$tree/etc/initramfs-tools/modules"
DEBIAN_FRONTEND=noninteractive unshare --mount --pid --fork --mount-proc="$tree/proc" chroot "$tree" bash -ec '
  apt-get update -qq
  apt-get install -qy --no-install-recommends -o Dpkg::Options::=--force-unsafe-io linux-image-cloud-amd64 \
    systemd systemd-sysv libnss-systemd udev dbus openssl curl openssh-server iproute2 procps age apparmor docker.io \
    containernetworking-plugins
  apt-get clean
  systemctl --root=/ enable systemd-networkd
  systemctl --root=/ disable docker.service containerd.service # docker.socket starts them on demand.
  systemctl --root=/ mask systemd-timesyncd.service e2scrub_reap.service {apt-daily,apt-daily-upgrade,dpkg-db-backup,e2scrub_all,fstrim}.timer'

cd "$tree"
echo machine-1 >etc/hostname
printf '127.0.0.1 localhost\n127.0.1.1 machine-1\n' >etc/hosts
: >etc/resolv.conf
: >etc/apt/sources.list
echo '/dev/vda / ext4 defaults 0 0' >etc/fstab
printf '[Match]\nName=eth0\n[Network]\nAddress=10.0.0.1/24\nLinkLocalAddressing=no\n' >etc/systemd/network/eth0.network
ssh-keygen -q -t ed25519 -N '' -C guest -f ../key
install -D -m 0600 ../key.pub root/.ssh/authorized_keys
