// Ends the process on a Node that is too old. The command imports this file and the npm scripts preload it, because
// their other modules would fail on such a Node before any of them runs. Every version of Node must be able to parse it.
const { node, bun, deno } = process.versions;
if (bun === undefined && deno === undefined && Number.parseInt(node, 10) < 26) {
  process.stderr.write(`gyre: Cannot run on Node ${node}, want Node 26 or newer\n`);
  process.exit(2);
}
