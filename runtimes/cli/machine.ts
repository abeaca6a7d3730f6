/** The machine that `gyre setup` installs a node on. */
import { execFile } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import { lookup } from "node:dns/promises";
import { createReadStream, existsSync } from "node:fs";
import {
  chmod,
  chown,
  link,
  lstat,
  mkdir,
  open,
  readlink,
  realpath,
  rename,
  rm,
  stat,
  writeFile,
} from "node:fs/promises";
import { isIP } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { dirname } from "node:path";
import process from "node:process";
import type {
  FileEntry,
  InstalledFile,
  Machine,
  Permissions,
} from "../../src/program/platform/machine.ts";
import { syncDirectoryIfPossible } from "../system/make-directory.ts";
import { dateFault, firstToExpire } from "../tls/certificate-chain.ts";
import { checkKeyPair, readKeyPair, urlNamedBy } from "../tls/https-credentials.ts";
import { named } from "./platform-files.ts";
import { type Program, storedProgram } from "./platform-spawn.ts";

/** Longer than systemd waits for a node to stop. A program that takes longer counts as failed. */
const RUN_TIMEOUT_MS = 120_000;

export function createMachine(program: Program): Machine {
  return {
    isRoot: process.geteuid?.() === 0,
    hostName: hostname(),
    addresses: Object.values(networkInterfaces()).flatMap((all = []) =>
      all.map(({ address }) => address),
    ),
    program: storedProgram(program),
    resolve: async (host) =>
      (await lookup(host, { all: true }).catch(() => [])).map(({ address }) => address),
    realPath: (path) => realpath(path).catch(() => undefined),
    inspect: (path) => named("access", path, () => inspect(path)),
    run,
    isInstalled: (file) => named("read", file.path, () => isInstalled(file)),
    install: (file) => named("write", file.path, () => install(file)),
    installDirectory: (path, permissions) =>
      named("create the directory", path, async () => {
        await makeDirectories(path);
        await permit(path, permissions);
      }),
    readCertificate,
  };
}

async function inspect(path: string): Promise<FileEntry | undefined> {
  try {
    return (await lstat(path)).isSymbolicLink() ? { link: await readlink(path) } : {};
  } catch (error) {
    const { code = "" } = error as NodeJS.ErrnoException;
    if (["ENOENT", "ENOTDIR", "EACCES"].includes(code)) return undefined;
    throw error;
  }
}

function run([program = "", ...args]: readonly string[]): ReturnType<Machine["run"]> {
  return new Promise((resolve) => {
    execFile(program, args, { timeout: RUN_TIMEOUT_MS }, (error, stdout, stderr) => {
      const output = `${stdout}${stderr}`.trim() || (error?.message ?? "");
      resolve({ isOk: error === null, output });
    });
  });
}

async function groupId(name: string): Promise<number | undefined> {
  const { isOk, output } = await run(["getent", "group", name]);
  return isOk ? Number(output.split(":")[2]) : undefined;
}

async function permit(path: string, { mode, group }: Permissions): Promise<void> {
  if (group !== undefined) {
    const id = await groupId(group);
    if (id === undefined) throw new Error(`there is no group ${group}`);
    await chown(path, (await stat(path)).uid, id);
  }
  await chmod(path, mode);
}

function chunksOf(content: InstalledFile["content"]): Iterable<string> | AsyncIterable<Uint8Array> {
  return typeof content === "string" ? [content] : createReadStream(content.copyOf);
}

async function digestOf(content: InstalledFile["content"]): Promise<string> {
  const hash = createHash("sha256");
  for await (const chunk of chunksOf(content)) hash.update(chunk);
  return hash.digest("hex");
}

async function isInstalled({ path, content, mode, group }: InstalledFile): Promise<boolean> {
  if (!existsSync(path)) return false;
  const found = await stat(path);
  if ((found.mode & 0o777) !== mode) return false;
  if (group !== undefined && found.gid !== (await groupId(group))) return false;
  return (await digestOf({ copyOf: path })) === (await digestOf(content));
}

async function install(file: InstalledFile): Promise<void> {
  const { path, content, isExclusive } = file;
  await makeDirectories(dirname(path));
  // A running executable cannot be written, but it can be replaced.
  const temporary = `${path}.${randomUUID()}.tmp`;
  const handle = await open(temporary, "wx", 0o600);
  try {
    try {
      await writeFile(handle, chunksOf(content));
      await permit(temporary, file);
      await handle.sync();
    } finally {
      await handle.close();
    }
    await (isExclusive ? link : rename)(temporary, path);
  } finally {
    await rm(temporary, { force: true });
  }
  await syncDirectoryIfPossible(dirname(path));
}

async function makeDirectories(path: string): Promise<void> {
  if (existsSync(path)) return;
  await makeDirectories(dirname(path));
  await mkdir(path);
  await chmod(path, 0o755);
  await syncDirectoryIfPossible(dirname(path));
}

const readCertificate: Machine["readCertificate"] = async (files, defaultUrl) => {
  const pair = readKeyPair(files);
  const nowMs = Date.now();
  const chain = await checkKeyPair(files, pair, nowMs);
  const fault = dateFault(chain[0], nowMs) ?? dateFault(firstToExpire(chain), nowMs);
  if (fault !== null) throw new Error(`Cannot serve HTTPS: ${fault}`);
  const { x509 } = chain[0];
  const url = urlNamedBy(x509, defaultUrl);
  const host = new URL(url).hostname.replace(/^\[|\]$/g, "");
  const match = isIP(host) === 0 ? x509.checkHost(host, { subject: "never" }) : x509.checkIP(host);
  return {
    ...pair,
    names: x509.subjectAltName ?? "no name",
    url: match === undefined ? null : url,
  };
};
