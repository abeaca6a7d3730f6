import { expect, test } from "bun:test";
import { isOnPrivateMount } from "../../../runtimes/system/private-tmp.ts";

const UNIT = `systemd-private-${"0a".repeat(16)}-gyre@1.service-x7GhQ2`;
const ROOT = "20 1 8:1 / / ro shared:9 master:1 - ext4 /dev/sda1 rw";
const HOST_TMP = "21 20 0:30 / /tmp rw - tmpfs tmpfs rw";
const BOUND = `30 20 8:1 /var/tmp/${UNIT}/tmp /var/tmp rw master:1 - ext4 /dev/sda1 rw`;

const CASES: readonly (readonly [string, string[], Record<string, boolean>])[] = [
  [
    "a host",
    [ROOT, HOST_TMP, "22 20 0:31 / /dev/shm rw - tmpfs tmpfs rw"],
    {
      "/tmp/b": false,
      "/var/tmp": false,
      "/dev/shm/b": false,
      "/tmp/systemd-private-notes/tmp": false,
      [`/tmp/${UNIT}/tmp/b`]: true,
    },
  ],
  [
    "PrivateTmp=yes",
    [ROOT, HOST_TMP, BOUND, `31 21 0:30 /${UNIT}/tmp /tmp rw - tmpfs tmpfs rw`],
    { "/tmp/b": true, "/var/tmp": true, "/var/tmp/a/b": true, "/var/tmp2": false, "/mnt": false },
  ],
  [
    "PrivateTmp=disconnected",
    [
      ROOT,
      HOST_TMP,
      "30 21 0:50 /tmp /tmp rw - tmpfs tmpfs rw",
      "31 20 0:50 /var-tmp /var/tmp rw - tmpfs tmpfs rw",
      "32 31 0:50 /var-tmp/b /var/tmp/b rw - tmpfs tmpfs rw",
      "22 20 0:31 / /dev/shm rw - tmpfs tmpfs rw",
    ],
    { "/tmp/b": true, "/var/tmp/a": true, "/var/tmp/b/c": true, "/dev/shm/b": false },
  ],
  [
    "a private /tmp alone",
    [ROOT, "30 20 0:50 / /tmp rw - tmpfs tmpfs rw,mode=700"],
    { "/tmp/b": true, "/var/tmp/b": false },
  ],
  [
    "a disk bound into a private directory",
    [ROOT, BOUND, "31 30 8:16 / /var/tmp/my\\040disk rw - xfs /dev/sdb rw"],
    { "/var/tmp/my disk/b": false, "/var/tmp/my": true },
  ],
  [
    "a disk that the private directory covers",
    [ROOT, "21 20 8:16 / /var/tmp/disk rw - xfs /dev/sdb rw", BOUND],
    { "/var/tmp/disk/b": true },
  ],
  [
    "ReadWritePaths=/tmp on a root in memory",
    ["1 1 0:2 / / ro - tmpfs none rw", "30 1 0:2 /tmp /tmp rw - tmpfs none rw"],
    { "/tmp/b": false },
  ],
  ["no mounts", [], { "/tmp": false }],
];

for (const [name, lines, want] of CASES) {
  test(`private paths are told from lasting ones with ${name}`, () => {
    for (const order of [lines, lines.toReversed()]) {
      const found = Object.keys(want).map((path) => [
        path,
        isOnPrivateMount(path, `${order.join("\n")}\n`),
      ]);
      expect(Object.fromEntries(found)).toEqual(want);
    }
  });
}
