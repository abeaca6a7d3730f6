/**
 * Prints what a bundler ships of the client. No size fails the gate: the figures are for whoever changes the client.
 *
 *     npm run size [-- --check-guide]
 */
import { readFileSync } from "node:fs";
import process from "node:process";
import { CLIENT_ADDITIONS, clientBundle, gzippedBytes } from "../../support/client-bundle.ts";
import { readCommandLine } from "../../support/command-line.ts";

const GUIDE = "docs/guides/client.md";
/** Where the guide states a size, in whole KiB after gzip. */
const STATEMENTS: Readonly<Record<string, RegExp>> = {
  client: /The client is about (\d+) KiB gzipped/,
  coalesce: /`coalesce`, which adds about (\d+) KiB/,
  routing: /`routing`, which adds about (\d+) KiB/,
};

function kibibytes(bytes: number): string {
  return `${(bytes / 1024).toFixed(1)} KiB`;
}

/** Returns a line for each size that the guide omits or misstates. */
function faultsOfGuide(sizes: Readonly<Record<string, number>>): string[] {
  const text = readFileSync(new URL(`../../../${GUIDE}`, import.meta.url), "utf8");
  return Object.entries(STATEMENTS).flatMap(([name, pattern]) => {
    const stated = pattern.exec(text.replaceAll(/\s+/g, " "))?.[1];
    const measured = Math.round((sizes[name] ?? Number.NaN) / 1024);
    if (stated === undefined) return [`FAILED ${name}: ${GUIDE} has nothing like ${pattern}`];
    if (Number(stated) === measured) return [];
    return [`FAILED ${name}: ${GUIDE} says ${stated} KiB, want ${measured}`];
  });
}

const flags = await readCommandLine({
  name: "npm run size --",
  description: "Prints the size of the client's bundle, and what each other entry point adds",
  options: {
    "check-guide": { type: "flag", description: `Fail unless ${GUIDE} states these sizes` },
  },
});

const bundle = clientBundle(["client.ts"]);
const client = gzippedBytes(bundle);
const additions = Object.entries(CLIENT_ADDITIONS).map(
  ([name, file]) => [name, gzippedBytes(clientBundle(["client.ts", file])) - client] as const,
);
const minified = kibibytes(Buffer.byteLength(bundle));
const added = additions.map(([name, bytes]) => `${name} ${kibibytes(bytes)}`);
console.log(`gyre-client: ${kibibytes(client)} gzipped, ${minified} minified`);
console.log(`added to it, gzipped: ${added.join(", ")}`);

if (flags["check-guide"]) {
  const faults = faultsOfGuide({ client, ...Object.fromEntries(additions) });
  for (const fault of faults) console.log(fault);
  console.log(`${Object.keys(STATEMENTS).length - faults.length} passed, ${faults.length} failed`);
  process.exitCode = faults.length === 0 ? 0 : 1;
}
