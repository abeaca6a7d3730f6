/** Runs faked-time-scenario.ts after it has done to the globals what fake timers and jsdom do, and prints the result. */
import process from "node:process";
import timers from "node:timers";
import { runInNewContext } from "node:vm";

function fakeTimer(): unknown {
  return Object.assign(() => ({ ref: () => undefined, unref: () => undefined }), { clock: {} });
}

for (const name of ["setTimeout", "setInterval", "setImmediate"])
  for (const owner of [globalThis, timers]) Object.assign(owner, { [name]: fakeTimer() });
Object.defineProperty(globalThis, "performance", { value: { now: () => 0 } });
let dateMs = Date.now();

const { runWithFakes } = await import("./faked-time-scenario.ts");
Object.assign(globalThis, runInNewContext("({ Uint8Array, ArrayBuffer })"));
const seen = await runWithFakes(process.argv[2] ?? "", {
  install: () => {
    Date.now = () => dateMs;
  },
  setDate: (ms) => {
    dateMs = ms;
  },
});
process.stdout.write(`${JSON.stringify(seen)}\n`);
