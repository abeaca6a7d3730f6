/** The images and charts of the last release and of today's sources. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { PREVIOUS_RELEASE } from "../../support/harness/versions.ts";
import { TREE } from "../systemd/guest.ts";
import { buildPreviousRelease } from "../systemd/previous-release.ts";

export const IMAGE = "gyre.example/gyre";

export interface Version {
  /** Of `IMAGE`. */
  readonly tag: string;
  readonly chart: string;
  /** The executable in the image, which also runs on this machine. */
  readonly program: string;
}

/** `folder` has the files of `npm run release`, and its name is the image's tag. */
export function versionIn(folder: string): Version {
  const find = (part: string): string => {
    const name = readdirSync(folder).find((each) => each.includes(part));
    assert.ok(name !== undefined, `${folder} has no file with ${part} in its name`);
    return join(folder, name);
  };
  return { tag: basename(folder), chart: find("-chart.tgz"), program: find("-node-") };
}

/** Builds what the image and the chart of the last release need. Its licence texts are taken from `today`. */
export function buildReleased(folder: string, today: string): void {
  const at = (name: string): string => join(folder, `gyre-${PREVIOUS_RELEASE}-${name}`);
  buildPreviousRelease(folder, at("node-linux-x64"));
  execFileSync("tar", ["-czf", at("chart.tgz"), "-C", join(folder, "deploy/helm"), "gyre"]);
  copyFileSync(join(folder, "deploy/release.Dockerfile"), join(folder, "Dockerfile"));
  for (const name of ["LICENSES.txt", "sbom.cdx.json"])
    copyFileSync(join(today, name), join(folder, name));
}

/** Adds an image for each folder, with the folder's name as its tag, to what becomes /opt/payload. */
export function packImages(payload: string, folders: readonly string[]): void {
  const namespaces = ["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
  const script = [join(import.meta.dirname, "build-images.sh"), TREE, join(payload, "containerd")];
  execFileSync("unshare", [...namespaces, "bash", ...script, ...folders], {
    stdio: ["ignore", "ignore", "inherit"],
  });
}
