import { readFileSync } from "node:fs";
import { join } from "node:path";
import { bundleText } from "./bundle-text.mjs";

const LICENCE = "node_modules/preact/LICENSE";

/**
 * The dashboard's script and style as two strings, which its page inlines.
 * @param {string} root
 * @returns {import("./stamp.mjs").Module}
 */
export function dashboardModule(root) {
  const script = inlined(root, "src/dashboard/app/main.tsx");
  const style = inlined(root, "src/dashboard/app/styles/main.css");
  const notice = `/* Includes Preact. ${readFileSync(join(root, LICENCE), "utf8")}*/`;
  return {
    path: "src/dashboard/bundle.ts",
    code: [
      `export const SCRIPT: string = ${JSON.stringify(script.text + notice)};\n`,
      `export const STYLE: string = ${JSON.stringify(style.text)};\n`,
    ].join(""),
    inputs: [...script.inputs, ...style.inputs, LICENCE],
  };
}

/**
 * @param {string} root
 * @param {string} entry
 */
function inlined(root, entry) {
  const bundle = bundleText(root, entry, {
    minify: true,
    // For browsers.
    target: "es2023",
    jsx: "automatic",
    jsxImportSource: "preact",
  });
  const markup = /<!--|<\/?(?:script|style)/i.exec(bundle.text);
  if (markup !== null) throw new Error(`Cannot inline ${entry} in HTML: it contains ${markup[0]}`);
  return bundle;
}
