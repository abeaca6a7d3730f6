import type { RuntimeParts } from "../../runtimes/startup/runtime-parts.ts";

/** The same object as a node of this process uses. */
export async function partsOfRuntime(): Promise<RuntimeParts> {
  if ("Bun" in globalThis) return (await import("../../runtimes/startup/parts-bun.ts")).bunParts;
  if ("Deno" in globalThis) return (await import("../../runtimes/startup/parts-deno.ts")).denoParts;
  return (await import("../../runtimes/startup/parts-node.ts")).nodeParts;
}
