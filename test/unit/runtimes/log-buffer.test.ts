import { expect, test } from "bun:test";
import { Buffer } from "node:buffer";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import process from "node:process";
import { LogBuffer } from "../../../runtimes/system/log-buffer.ts";
import { createSystemLogger } from "../../../runtimes/system/system-logger.ts";
import { RUNTIME } from "../../support/sqlite-drivers.ts";

/** A reader that takes `freeBytes` more, and is broken while that is negative. */
function slowReader() {
  const chunks: Uint8Array[] = [];
  const timers: (() => void)[] = [];
  const reader = { freeBytes: 0 };
  const write = (bytes: Uint8Array): number => {
    if (reader.freeBytes < 0) throw new Error("EPIPE");
    const taken = bytes.subarray(0, reader.freeBytes);
    reader.freeBytes -= taken.length;
    chunks.push(taken);
    return taken.length;
  };
  const after = (_delayMs: number, act: () => void) => {
    timers.push(act);
    return { cancel: () => undefined };
  };
  const buffer = new LogBuffer({ write, report: (lost) => JSON.stringify(lost) }, { after });
  const catchUp = (): string[] => {
    reader.freeBytes = Number.POSITIVE_INFINITY;
    while (timers.length > 0) timers.shift()?.();
    return Buffer.concat(chunks.splice(0)).toString().split("\n").slice(0, -1);
  };
  return { reader, buffer, catchUp };
}

test("lines stay whole and in order, wherever the reader pauses or breaks", () => {
  const { reader, buffer, catchUp } = slowReader();
  const lines = Array.from({ length: 2_000 }, (_, index) => `line é ${index}`);
  lines.forEach((line, index) => {
    reader.freeBytes = (index % 9) - 1;
    buffer.add(line, index % 2 === 0 ? "other" : "admin");
  });
  expect(catchUp()).toEqual(lines);
  expect(buffer.lost).toEqual({ admin: 0, error: 0, write: 0, other: 0 });
});

test("a full buffer drops administrative events last, and reports each loss once, where it began", () => {
  const { reader, buffer, catchUp } = slowReader();
  const times = (count: number, text: string) => new Array<string>(count).fill(text);
  for (const round of [1, 2]) {
    reader.freeBytes = 0;
    for (const kind of ["other", "write", "error", "admin"] as const)
      for (let line = 0; line < 10; line++) buffer.add(kind.padEnd(2 ** 20 - 1), kind);
    expect(catchUp().map((line) => line.slice(0, 60).trim())).toEqual([
      ...times(4, "other"),
      '{"admin":8,"error":9,"write":1,"other":6}',
      ...[...times(9, "write"), "error", "admin", "admin"],
    ]);
    expect(buffer.lost.admin).toBe(8 * round);
  }
});

test("each line has the kind that decides when it is dropped", () => {
  const kinds: string[] = [];
  const logger = createSystemLogger("info", (_line, kind) => kinds.push(kind));
  logger.warn("audit", { action: "namespace.delete" });
  logger.audit?.("audit", { action: "key.put" });
  logger.error("fail-stop");
  logger.audit?.("audit", { action: "namespace.delete" });
  expect(kinds).toEqual(["other", "write", "error", "admin"]);
});

// A reader that paused for two seconds lost events on Node and Bun, and stopped a node on Deno.
test.each(["exit", "fail-stop"])(
  "a process does not wait for its log's reader until its %s, and then writes what is left",
  async (ending) => {
    const script = [join(import.meta.dirname, "log-child.ts"), ending];
    const args = RUNTIME === "deno" ? ["run", "-A", ...script] : script;
    // The test's own streams would read ahead. This reader begins when it gets a line.
    const pipeline = `exec 3>&1 4<&0; "$@" 2>&1 >&3 | { read -r line <&4; cat >&2; }`;
    const child = spawn("sh", ["-c", pipeline, "sh", process.execPath, ...args]);
    const chunks: Buffer[] = [];
    child.stderr.on("data", (chunk: Buffer) => chunks.push(chunk));
    child.stdout.on("data", () => child.stdin.end("\n"));
    await once(child, "close");
    const lines = Buffer.concat(chunks).toString().split("\n");
    const events = lines.filter((line) => line.startsWith("{")).map((line) => JSON.parse(line));
    expect(events.map(({ index, event }) => index ?? event)).toEqual([
      ...Array.from({ length: 400 }, (_, index) => index),
      ...(ending === "fail-stop" ? [ending] : []),
    ]);
  },
);
