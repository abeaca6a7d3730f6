#!/bin/bash
# build-images.sh TREE STORE FOLDER...
# Builds the Dockerfile of each FOLDER as gyre.example/gyre:FOLDER, and unpacks the images into STORE, a root folder for
# the containerd of the guest TREE. The guest would need many minutes for this.
# Run it in new mount, network and process namespaces: then nothing can be pulled, and no mount or daemon is left.
set -eu
tree=$1 store=$2
shift 2
work=$(mktemp --directory)
mount -t tmpfs none "$work"
trap 'umount --lazy "$work"; rmdir "$work"' EXIT
buildah() { command buildah --root "$work/root" --runroot "$work/run" --storage-driver vfs "$@"; }
mkdir "$work/images" "$store"

base=$(buildah from scratch)
buildah add --quiet "$base" "$tree/opt/slim.tar" /
buildah config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$base"
buildah commit --quiet --format docker "$base" docker.io/library/debian:bookworm-slim

# Builds the folder $1 under the name $2.
build() {
  buildah build --quiet --isolation chroot --pull-never --format docker --tag "$2" "$1"
  buildah push --quiet "$2" "docker-archive:$work/images/${2##*:}.tar:$2"
}
# The container that holds a pod's namespaces only has to stay alive.
mkdir "$work/pause"
printf 'FROM debian:bookworm-slim\nENTRYPOINT ["sleep", "infinity"]\n' >"$work/pause/Dockerfile"
build "$work/pause" gyre.example/pause:pause
for folder; do build "$folder" "gyre.example/gyre:${folder##*/}"; done

mount --bind "$tree" "$tree"
mount -t proc none "$tree/proc"
mount -t tmpfs none "$tree/run"
mount -t tmpfs none "$tree/opt"
mount --bind "$work/images" "$tree/mnt"
mount --bind "$store" "$tree/srv"
chroot "$tree" bash -ec '
  printf "version = 2\ndisabled_plugins = [\"io.containerd.grpc.v1.cri\"]\n" >/run/containerd.toml
  containerd --config /run/containerd.toml --root /srv --log-level error &
  for image in /mnt/*.tar; do ctr --connect-timeout 60s --namespace k8s.io images import "$image"; done
  kill $!
  wait $!'
