/**
 * Bun preloads this beside power-shim.c. Its `node:fs` makes system calls without the C library, so the shim would not
 * see a node write its log again after a failed fsync, and a cut would drop those frames.
 */
import { dlopen } from "bun:ffi";
import process from "node:process";

const { symbols } = dlopen(process.env["LD_PRELOAD"] ?? "", {
  write_log: { args: ["i32", "buffer", "usize", "i64"], returns: "i32" },
});

// An import would fix the module's exports before they are changed.
const fs = process.getBuiltinModule("node:fs");
const { writeSync } = fs;

Object.assign(fs, {
  writeSync(...given: [number, Uint8Array, number, number, number]): number {
    const [file, bytes, from, length, at] = given;
    const isLog =
      typeof at === "number" && fs.readlinkSync(`/proc/self/fd/${file}`).endsWith("/gyre.db-wal");
    if (!isLog) return writeSync(...given);
    const written = symbols.write_log(file, bytes.subarray(from), length, at);
    if (written < 0) throw new Error("The shim could not write to the log");
    return written;
  },
});
