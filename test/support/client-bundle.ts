/** What a bundler ships of the client. */
import { resolve } from "node:path";
import { gzipSync } from "node:zlib";
import { buildSync } from "esbuild";

const ROOT = resolve(import.meta.dirname, "../..");

/**
 * The minified bundle of all exports of these files of `src/client/`. It is for no platform in particular.
 * @throws Error if one of them imports a module of a runtime.
 */
export function clientBundle(files: readonly string[], root = ROOT): string {
  const contents = files.map((file) => `export * from "./${file}";`).join("\n");
  const { outputFiles } = buildSync({
    stdin: { contents, resolveDir: resolve(root, "src/client") },
    bundle: true,
    format: "esm",
    minify: true,
    platform: "neutral",
    write: false,
    logLevel: "error",
  });
  return outputFiles.map(({ text }) => text).join("");
}

export function gzippedBytes(bundle: string): number {
  return gzipSync(bundle, { level: 9 }).length;
}

/** By the name under `gyre/client/`, the file of each entry point that an application may add to the client. */
export const CLIENT_ADDITIONS = {
  coalesce: "coalesce/coalesce.ts",
  routing: "routing/routing.ts",
  lock: "coordination/lock.ts",
  "rate-limit": "coordination/rate-limit.ts",
} as const;
