/** A member as a child process. Its standard output carries its reports, and its standard error its log. */
import { spawn } from "node:child_process";
import process from "node:process";
import type { Readable } from "node:stream";
import type {
  MemberProcess,
  MemberReport,
  MemberStart,
} from "../../src/program/platform/supervision.ts";
import { processLimit, threadPoolSize } from "../startup/thread-pool-size.ts";
import { signalChild } from "../system/signal-process.ts";
import type { SharedLog } from "../system/stderr-logger.ts";
import { notePid } from "./orphans.ts";

/** How often a member's log is tried again while the reader of the machine's log is behind. */
const RESUME_MS = 5;
/** The supervisor's own threads, which count against the same limit as those of its members. */
const SUPERVISOR_THREADS = 48;

export interface Surroundings {
  /** Runs this program. */
  readonly command: readonly [string, ...string[]];
  readonly log: SharedLog;
  readonly runDirectory: string;
}

/** The member stays in the supervisor's process group, so that job control treats the machine as one program. */
export function spawnMember(
  { command: [program, ...prefix], log, runDirectory }: Surroundings,
  start: MemberStart,
): MemberProcess {
  const threadsMax = Math.floor((processLimit() - SUPERVISOR_THREADS) / start.count);
  const poolSize = threadPoolSize(process.env["UV_THREADPOOL_SIZE"], threadsMax);
  const child = spawn(program, [...prefix, ...start.args], {
    env: { ...process.env, ...start.variables, UV_THREADPOOL_SIZE: String(poolSize) },
  });
  const { pid } = child;
  if (pid === undefined) {
    child.on("error", ({ message }) => {
      start.onReport({ kind: "failed", message: `Cannot start member ${start.index}: ${message}` });
      start.onExit({ code: 1, signal: null });
    });
    const nothing = (): void => undefined;
    return { pid, terminate: nothing, kill: nothing };
  }
  const forgetPid = notePid(runDirectory, pid, log.logger);
  const memberIndex = start.index;
  const logText = (text: string): void => log.logger.error("member-output", { memberIndex, text });
  let hasExited = false;
  forEachLine(child.stdout, (line) => {
    const report = objectIn(line);
    if (report !== null && "kind" in report) start.onReport(report as MemberReport);
    else logText(line);
  });
  forEachLine(child.stderr, (line) => {
    const entry = objectIn(line);
    if (entry !== null && "event" in entry) log.relay({ ...entry, memberIndex });
    // Such as the runtime's last words when it is out of memory.
    else logText(line);
  });
  holdBack(child.stderr, () => log.isBehind() && !hasExited);
  // Either means that the member is gone, which "close" reports.
  for (const emitter of [child, child.stdin]) emitter.on("error", () => undefined);
  if (start.input !== undefined) child.stdin.write(start.input);
  child.once("exit", () => {
    hasExited = true;
    forgetPid();
  });
  child.once("close", (code, signal) => start.onExit({ code, signal }));
  return {
    pid,
    terminate: () => {
      signalChild(child, "SIGTERM");
      signalChild(child, "SIGCONT");
    },
    kill: () => signalChild(child, "SIGKILL"),
  };
}

/** Also passes on a last line that the member's death has cut short. */
function forEachLine(stream: Readable, act: (line: string) => void): void {
  let rest = "";
  stream.setEncoding("utf8");
  stream.on("data", (text: string) => {
    const lines = (rest + text).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) if (line !== "") act(line);
  });
  stream.on("end", () => {
    if (rest !== "") act(rest);
  });
  stream.on("error", () => undefined);
}

/** The member then buffers its lines as a single node does: it drops the least important first, and counts them. */
function holdBack(stream: Readable, mustWait: () => boolean): void {
  const resumeWhenDue = (): void => {
    if (mustWait()) setTimeout(resumeWhenDue, RESUME_MS);
    else stream.resume();
  };
  stream.on("data", () => {
    if (!mustWait()) return;
    stream.pause();
    setTimeout(resumeWhenDue, RESUME_MS);
  });
}

function objectIn(line: string): object | null {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === "object" ? value : null;
  } catch {
    return null;
  }
}
