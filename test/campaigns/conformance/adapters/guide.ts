import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { withSources } from "../../../support/entry-points.ts";

const PAGE = readFileSync(new URL("../../../../docs/guides/adapters.md", import.meta.url), "utf8");

/** Runs the example under a heading of the guide, with `options` in place of its address. Returns its exports. */
export async function example<Exports>(heading: string, options: object): Promise<Exports> {
  const section = PAGE.split(/^#+ /m).find((each) => each.startsWith(`${heading}\n`));
  const [, text] = /^```ts\n(.*?)^```$/ms.exec(section ?? "") ?? [];
  assert(text, `The guide has no example under "${heading}"`);
  const source = withSources(text)
    .replace('"keyv"; // version 5', '"keyv5";')
    .replaceAll(/from "(.+?)"/g, (_, name) => `from "${import.meta.resolve(name)}"`)
    .replaceAll(/endpoints: ".+?"(?:, namespace: "web")?/g, `...${JSON.stringify(options)}`);
  return await import(`data:text/javascript,${encodeURIComponent(source)}`);
}
