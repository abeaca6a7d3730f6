/**
 * Refuses a Node that is too old. Like check-globals.cts, it is imported first, and is CommonJS for the same reason.
 */
const { node = "", bun, deno } = globalThis.process?.versions ?? {};
if (bun === undefined && deno === undefined && Number.parseInt(node, 10) < 26) {
  throw new Error(`Cannot run Gyre on Node ${node}, want Node 26 or newer`);
}
