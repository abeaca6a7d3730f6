/** `npm run build:reference`: writes the generated pages of the manual. test/unit/project/documents.test.ts fails while they are stale. */
import { writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { generatePages } from "./reference/pages.ts";

for (const [path, text] of await generatePages()) {
  writeFileSync(resolve(import.meta.dirname, "../..", path), text);
}
