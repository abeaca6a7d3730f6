/** A machine for `gyre setup` in memory. Its files are those of a fake platform, and its node is a list of answers. */
import { expect } from "bun:test";
import type { InstalledFile, Machine } from "../../src/program/platform/machine.ts";
import { connectionRefused, createFakePlatform } from "./cli-platform.ts";

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] };

export function createFakeHost(address = "10.0.0.1") {
  const platform = createFakePlatform();
  const { files, stored } = platform;
  const textOf = async ({ content }: InstalledFile) =>
    typeof content === "string" ? content : await files.readText(content.copyOf);
  const machine: Mutable<Machine> = {
    isRoot: true,
    hostName: "Node_1.example",
    addresses: ["127.0.0.1", "::1", address],
    program: { kind: "executable", path: "/release/gyre" },
    resolve: (name) => Promise.resolve(/:|^[\d.]+$/.test(name) ? [name] : (host.names[name] ?? [])),
    realPath: (path) => Promise.resolve(host.links[path] ?? (stored.has(path) ? path : undefined)),
    inspect: async (path) => ((await files.list(path)).length === 0 ? undefined : {}),
    run: (command) => Promise.resolve(execute(host, command.join(" "))),
    isInstalled: async (file) => (await files.readText(file.path)) === (await textOf(file)),
    install: async (file) => {
      if (file.path === host.unwritable) throw new Error(`Cannot write ${file.path}: no space`);
      host.installed.push(file);
      await files.writeText(file.path, (await textOf(file)) ?? "");
    },
    installDirectory: () => Promise.resolve(),
    readCertificate: ({ certFile, keyFile }, url) =>
      Promise.resolve({ cert: certFile, key: keyFile, names: "DNS:a.example", url }),
  };
  const host = {
    platform,
    machine,
    names: {} as Record<string, string[]>,
    links: { "/run/systemd/system": "/run/systemd/system" } as Record<string, string>,
    systemdVersion: 252,
    unitState: "inactive",
    unwritable: "",
    /** If set, the node exits at its start, with this in its log. */
    crash: "",
    /** The next reasons of /readyz, of which the last stays. Null is ready. */
    reasons: [null] as (string | null)[],
    installed: [] as InstalledFile[],
    /** Without those that only read. */
    commands: [] as string[],
    starts: 0,
    text: (path: string) => new TextDecoder().decode(stored.get(path)),
    write: (path: string, text: string) => void stored.set(path, new TextEncoder().encode(text)),
    setup: (...args: string[]) => platform.run("setup", ...args),
  };
  host.write("/release/gyre", "version 1");
  platform.openMachine = () => Promise.resolve(machine);
  platform.servers.set("http://127.0.0.1:7070", ({ url }) => {
    if (host.unitState !== "active") return Promise.reject(connectionRefused(url));
    const detail = host.reasons.length > 1 ? host.reasons.shift() : host.reasons[0];
    return Promise.resolve(Response.json({ detail }, { status: detail === null ? 200 : 503 }));
  });
  return host;
}

export type FakeHost = ReturnType<typeof createFakeHost>;

function execute(host: FakeHost, line: string): { isOk: boolean; output: string } {
  const ok = (output: string) => ({ isOk: true, output });
  if (line === "systemctl --version") return ok(`systemd ${host.systemdVersion} (fake)`);
  if (line === "systemctl is-active gyre") return ok(host.unitState);
  if (line.startsWith("journalctl ")) return ok(host.crash);
  if (line.includes("getent ")) {
    const added = new RegExp(`add --system.* ${line.split(" ").at(-1)}$`);
    return { isOk: host.commands.some((each) => added.test(each)), output: "" };
  }
  host.commands.push(line);
  if (/^systemctl (?:stop|disable --now) gyre$/.test(line)) host.unitState = "inactive";
  const isStart = line === "systemctl start gyre" && host.unitState !== "active";
  if (isStart || line === "systemctl restart gyre") {
    host.starts += 1;
    host.unitState = host.crash === "" ? "active" : "failed";
  }
  return ok("");
}

/** The command fails with this cause, has changed nothing, and does not print the tests' secret. */
export async function expectRefusal(
  host: FakeHost,
  run: () => Promise<number>,
  cause: string,
): Promise<void> {
  const [files, commands] = [new Map(host.platform.stored), [...host.commands]];
  const printed = host.platform.errText().length;
  expect(await run()).toBeGreaterThan(0);
  expect(host.platform.errText().slice(printed)).toContain(cause);
  expect(host.platform.errText()).not.toContain("ab".repeat(8));
  expect([host.platform.stored, host.commands]).toEqual([files, commands]);
}
