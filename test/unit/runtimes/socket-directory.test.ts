import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { SocketDirectory } from "../../../runtimes/system/socket-directory.ts";

const root = mkdtempSync(join(tmpdir(), "gyre-"));
const long = join(root, "x".repeat(100));
mkdirSync(long);
writeFileSync(join(long, "0.sock"), "");
afterAll(() => rmSync(root, { recursive: true }));

test("on Linux, a long path needs no temporary file", () => {
  const sockets = new SocketDirectory(long);
  const path = sockets.pathOf("0.sock");
  expect([existsSync(path), path.startsWith("/proc/")]).toEqual([
    true,
    process.platform === "linux",
  ]);
  sockets.close();
});

test("elsewhere, a link that was cleaned away is renewed, and closing removes it", () => {
  const sockets = new SocketDirectory(long, false);
  rmSync(dirname(dirname(sockets.pathOf("0.sock"))), { recursive: true });
  const path = sockets.pathOf("0.sock");
  expect(existsSync(path)).toBe(true);
  sockets.close();
  expect([existsSync(path), existsSync(join(long, "0.sock"))]).toEqual([false, true]);
});
