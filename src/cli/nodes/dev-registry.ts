/**
 * Records the running nodes of `gyre dev` for this user, so that a command without `--url` can name their address from
 * any directory. Each node has a file that is named after its client port and holds the path of its data directory.
 * The records only feed a hint, so no failure here fails a command.
 */
import type { Platform } from "../../program/platform/platform.ts";
import type { DevNode } from "./dev-plan.ts";

const PROBE_TIMEOUT_MS = 2000;

interface RunningCluster {
  /** Of its first node that responds. */
  readonly url: string;
  readonly directory: string;
}

function registryFolder({ environment }: Platform): string | undefined {
  const { XDG_STATE_HOME, LOCALAPPDATA, HOME } = environment;
  const state = XDG_STATE_HOME || LOCALAPPDATA || (HOME && `${HOME}/.local/state`);
  return state ? `${state}/gyre/dev` : undefined;
}

export async function registerNode(platform: Platform, node: DevNode): Promise<void> {
  const folder = registryFolder(platform);
  if (folder === undefined) return;
  try {
    const { realPath } = await platform.sources.inspect(node.directory);
    await platform.files.makeDirectory(folder);
    await platform.files.writeText(`${folder}/${node.port}`, realPath);
  } catch {
    // The home directory may be read-only.
  }
}

export async function unregisterNode(platform: Platform, port: number): Promise<void> {
  const folder = registryFolder(platform);
  if (folder !== undefined) await platform.files.remove(`${folder}/${port}`).catch(() => undefined);
}

/** One line for each cluster of `gyre dev` that is running. Never rejects. */
export async function devHint(platform: Platform): Promise<string> {
  const clusters = await runningClusters(platform).catch(() => []);
  return clusters
    .map(
      ({ url, directory }) =>
        `\`gyre dev\` is running in ${directory}. To use it, add --url ${url}\n`,
    )
    .join("");
}

async function runningClusters(platform: Platform): Promise<RunningCluster[]> {
  const folder = registryFolder(platform);
  if (folder === undefined) return [];
  const ports = (await platform.sources.listFolder(folder))
    .filter(({ name }) => /^\d{1,5}$/.test(name))
    .map(({ name }) => Number(name))
    .sort((a, b) => a - b);
  const probed = await Promise.all(ports.map((port) => probe(platform, folder, port)));
  const nodes = probed.filter((node) => node !== undefined);
  return nodes.filter((node) => node === nodes.find((each) => each.directory === node.directory));
}

/** With `--cores`, any member of the directory may respond at its port. */
export async function holdsNodeWithId(
  { files }: Platform,
  directory: string,
  id: unknown,
): Promise<boolean> {
  if (typeof id !== "string" || id === "") return false;
  const members = await files.list(`${directory}/members`);
  for (const path of [directory, ...members.map(({ name }) => `${directory}/members/${name}`)]) {
    if ((await files.readText(`${path}/identity.json`))?.includes(`"${id}"`)) return true;
  }
  return false;
}

/** A killed `gyre dev` leaves its records behind, and another server may have the port by now. */
async function probe(
  platform: Platform,
  folder: string,
  port: number,
): Promise<RunningCluster | undefined> {
  const url = `http://127.0.0.1:${port}`;
  try {
    const path = (await platform.files.readText(`${folder}/${port}`)) ?? "";
    const identity = await platform.files.readText(`${path}/identity.json`);
    if (identity === undefined) {
      await unregisterNode(platform, port);
      return undefined;
    }
    // Without the user's token, which is meant for another cluster.
    const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
    const response = await platform.fetch(`${url}/v1/cluster`, { signal, redirect: "error" });
    const { self, code } = (await response.json()) as Record<string, unknown>;
    // A node that requires a token does not tell its id.
    const isSame =
      response.status === 401
        ? typeof code === "string"
        : await holdsNodeWithId(platform, path, self);
    return isSame ? { url, directory: path.replace(/[/\\]\d+$/, "") } : undefined;
  } catch {
    return undefined;
  }
}
