/** Finds planted bugs that no longer fit the code, without running them. */
import { readFileSync } from "node:fs";
import { transform } from "esbuild";
import type { Edit } from "./mutation.ts";

/** Each edit must match exactly once, and the edited files must still parse. */
export async function faultsOfEdits(edits: readonly Edit[]): Promise<string[]> {
  const faults: string[] = [];
  const sources = new Map<string, string>();
  for (const { file, find, replace } of edits) {
    const source =
      sources.get(file) ?? readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8");
    const parts = source.split(find);
    if (parts.length !== 2) faults.push(`${file} has ${parts.length - 1} times: ${find}`);
    sources.set(file, parts.join(replace));
  }
  for (const [file, source] of sources) {
    await transform(source, { loader: "ts", format: "esm", sourcefile: file }).catch((error) => {
      faults.push(String(error));
    });
  }
  return faults;
}
