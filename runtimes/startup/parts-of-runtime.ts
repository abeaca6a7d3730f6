import type { RuntimeParts } from "./runtime-parts.ts";

/** For a library, which has one entry point for all runtimes. */
export async function partsOfRuntime(): Promise<RuntimeParts> {
  if ("Bun" in globalThis) return (await import("./parts-bun.ts")).bunParts;
  if ("Deno" in globalThis) return (await import("./parts-deno.ts")).denoParts;
  return (await import("./parts-node.ts")).nodeParts;
}
