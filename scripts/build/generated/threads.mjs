import { globSync } from "node:fs";
import { basename } from "node:path";
import { bundleText } from "./bundle-text.mjs";

/**
 * Each `NAME-script.ts` in runtimes/ as a string in `NAME-script.generated.ts`, from which a worker thread starts. See
 * docs/internals/builds.md#generated-code.
 * @param {string} root
 * @returns {import("./stamp.mjs").Module[]}
 */
export function threadModules(root) {
  const entries = globSync("runtimes/**/*-script.ts", { cwd: root }).sort();
  return entries.map((entry) => {
    const { text, inputs } = bundleText(root, entry, {
      // What every runtime's `new Worker(text, { eval: true })` can run.
      format: "cjs",
      platform: "node",
      target: "node26",
      // This drops the comments, and keeps the names of functions for stack traces.
      minifyWhitespace: true,
      // A runtime prints the whole line at which a script fails.
      lineLimit: 500,
    });
    const constant = basename(entry, ".ts").replaceAll("-", "_").toUpperCase();
    return {
      path: entry.replace(/\.ts$/, ".generated.ts"),
      code: `export const ${constant}: string = ${JSON.stringify(text)};\n`,
      inputs,
    };
  });
}
