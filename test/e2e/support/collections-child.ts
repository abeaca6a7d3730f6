/** Preloaded into a node. On SIGUSR2 it drops 2 GiB of buffers, as large values do, and prints the full collections. */
import { Buffer } from "node:buffer";
import process from "node:process";
import { GCProfiler, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

const BUFFERS = 2_048;
const BUFFER_BYTES = 1 << 20;

// V8 also collects for other reasons, and for as long as its helper thread takes. So the count begins just after a full
// collection, and never yields to a timer.
process.on("SIGUSR2", () => {
  setFlagsFromString("--expose-gc");
  runInNewContext("gc(); gc();");
  const profiler = new GCProfiler();
  profiler.start();
  for (let count = 0; count < BUFFERS; count++) Buffer.alloc(BUFFER_BYTES);
  const full = profiler.stop().statistics.filter(({ gcType }) => gcType === "MarkSweepCompact");
  process.stderr.write(`full collections: ${full.length}\n`);
});
