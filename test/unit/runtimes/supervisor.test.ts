/** The supervisor's locks and pipes, on the runtime that runs the tests. */
import { afterAll, expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { discardMember } from "../../../runtimes/machine/discards.ts";
import type { HeldSocket } from "../../../runtimes/machine/held-socket.ts";
import { spawnMember } from "../../../runtimes/machine/member-process.ts";
import { endOrphans } from "../../../runtimes/machine/orphans.ts";
import { reservePorts } from "../../../runtimes/machine/reserve-ports.ts";
import { lockRunDirectory } from "../../../runtimes/machine/run-directory.ts";
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import type { LogFields } from "../../../src/env/logger.ts";
import type { MemberExit, MemberReport } from "../../../src/program/platform/supervision.ts";
import { startChild } from "../../support/child.ts";
import { freePorts } from "../../support/harness/ports.ts";

const CHILD = join(import.meta.dirname, "supervisor-child.ts");
const directory = mkdtempSync(join(tmpdir(), "gyre-supervisor-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function recordingLogger(lines: object[]) {
  const log = (event: string, fields?: LogFields): void => void lines.push({ event, ...fields });
  return { debug: log, info: log, warn: log, error: log };
}

async function reserve(port: number): Promise<void> {
  const held: HeldSocket[] = [];
  const address = { host: "127.0.0.1", port };
  await reservePorts([{ flag: "listen", member: null, address }], held);
  for (const socket of held) socket.close();
}

test.each(["short", "long".repeat(40)])("the directory %s has one supervisor", async (name) => {
  const root = join(directory, name);
  const first = await lockRunDirectory(root);
  await expect(lockRunDirectory(root)).rejects.toThrow("another process is using it");
  first.release();
  (await lockRunDirectory(root)).release();
  expect(readdirSync(first.path)).toEqual([]);
});

test("a member that hangs does not outlive its supervisor", async () => {
  const [port = 0] = await freePorts(1);
  const supervisor = startChild(CHILD, ["supervise", join(directory, "hung"), String(port)]);
  await supervisor.line();
  supervisor.process.kill("SIGKILL");
  // The member shares the output, so it ends only when both have.
  expect(await supervisor.ended).toBe("SIGKILL");
});

test("the next supervisor ends a paused member, and no other process", async () => {
  const [port = 0] = await freePorts(1);
  const root = join(directory, "paused");
  const supervisor = startChild(CHILD, ["supervise", root, String(port)]);
  const pid = Number(await supervisor.line());
  if (process.platform === "linux") await expect(reserve(port)).rejects.toThrow("already in use");
  process.kill(pid, "SIGSTOP");
  supervisor.process.kill("SIGKILL");
  await once(supervisor.process, "exit");
  const run = await lockRunDirectory(root);
  await reserve(port);
  // It waits for its input to end, and its command line is that of a supervisor of this directory.
  const other = spawn("sh", ["-c", "read line", "gyre", "serve", `--data=${root}`, "--cores=2"]);
  await once(other, "spawn");
  const reused = join(run.path, `pid-${other.pid}`);
  writeFileSync(reused, "");
  const lines: object[] = [];
  await endOrphans(run.path, root, recordingLogger(lines));
  other.stdin.end();
  await supervisor.ended;
  expect([lines, existsSync(reused)]).toEqual([[{ event: "orphan-stopping", pid }], false]);
  run.release();
});

test("a drained member's directory goes, but its backups and damaged databases stay, apart", async () => {
  const root = join(directory, "drained");
  for (const name of ["backups/backup-1", "values"])
    mkdirSync(join(root, "members/1", name), { recursive: true });
  for (const name of ["gyre.db", "gyre.db.damaged-1"])
    writeFileSync(join(root, "members/1", name), "");
  const files = createSystemFiles({
    name: "none",
    open: () => {
      throw new Error("No database is opened");
    },
  });
  await discardMember(files, root, 1, recordingLogger([]));
  const keptIn = (place: string): string[] =>
    readdirSync(join(root, place)).flatMap((name) => readdirSync(join(root, place, name)));
  expect(readdirSync(join(root, "members"))).toEqual([]);
  expect([keptIn("backups"), keptIn("drained")]).toEqual([["backups"], ["gyre.db.damaged-1"]]);
});

test("a member's lines arrive whole and named, also through a log that is behind", async () => {
  const script = `
    echo '{"kind":"started"}'
    printf '{"event":"long","text":"%0200000d"}\\n' 0 >&2
    printf '{"event":"cut' >&2
    exit 3`;
  const lines: object[] = [];
  const reports: MemberReport[] = [];
  let checks = 0;
  const log = {
    logger: recordingLogger(lines),
    relay: (entry: object) => void lines.push(entry),
    isBehind: () => checks++ % 3 !== 2,
  };
  const exit = await new Promise((onExit) =>
    spawnMember(
      { command: ["sh", "-c", script], log, runDirectory: directory },
      { index: 2, count: 3, args: [], variables: {}, onReport: (r) => reports.push(r), onExit },
    ),
  );
  expect([exit, reports]).toEqual([{ code: 3, signal: null }, [{ kind: "started" }]]);
  expect(lines).toEqual([
    { event: "long", text: "0".repeat(200_000), memberIndex: 2 },
    { event: "member-output", text: '{"event":"cut', memberIndex: 2 },
  ]);
});

/** A shell as a member, once it has set this trap for SIGTERM. It then waits for its input to end. */
async function memberWithTrap(action: string) {
  const script = `trap '${action}' TERM; echo '{"kind":"started"}'; read line`;
  const log = { logger: recordingLogger([]), relay: () => undefined, isBehind: () => false };
  const { promise: started, resolve: onReport } = Promise.withResolvers<MemberReport>();
  const { promise: exited, resolve: onExit } = Promise.withResolvers<MemberExit>();
  const member = spawnMember(
    { command: ["sh", "-c", script], log, runDirectory: directory },
    { index: 0, count: 1, args: [], variables: {}, onReport, onExit },
  );
  await started;
  return { member, exited };
}

test("a member that ignores the request to stop can still be killed", async () => {
  const { member, exited } = await memberWithTrap("");
  member.terminate();
  member.kill();
  expect(await exited).toEqual({ code: null, signal: "SIGKILL" });
});

test("a paused member wakes up to stop, and its own exit code is reported", async () => {
  const { member, exited } = await memberWithTrap("exit 5");
  process.kill(Number(member.pid), "SIGSTOP");
  member.terminate();
  expect(await exited).toEqual({ code: 5, signal: null });
});
