/** The blocks of "Going to production" that begin with the machines to run them on, as in `# on 10.0.0.1`. */
import { readFileSync } from "node:fs";

export const ON_MACHINES = /^# on (?=10\.)/;

export interface PageCommand {
  readonly address: string;
  readonly line: string;
}

export interface PageBlock {
  readonly addresses: readonly string[];
  readonly lines: readonly string[];
}

export function pageBlocks(name = "production"): readonly PageBlock[] {
  const page = readFileSync(
    new URL(`../../../docs/operations/${name}.md`, import.meta.url),
    "utf8",
  );
  return [...page.matchAll(/^```sh\n([\s\S]*?)\n```$/gm)]
    .map(([, text = ""]) => text.replaceAll("\\\n", "").split("\n"))
    .filter(([first = ""]) => ON_MACHINES.test(first))
    .map(([first = "", ...lines]) => ({ addresses: first.match(/10[\d.]+\d/g) ?? [], lines }));
}

/** The block of systemd.md that contains this text. */
export function systemdBlock(text: string): string {
  const scripts = pageBlocks("systemd").map(({ lines }) => lines.join("\n"));
  const script = scripts.find((each) => each.includes(text));
  if (script === undefined) throw new Error(`systemd.md has no block with ${text}`);
  return script;
}

/** Each command on each machine, up to the first put over HTTPS with a token. Copying files does not count. */
export function commandsUntilPut(blocks: readonly PageBlock[]): readonly PageCommand[] {
  const commands = blocks.flatMap(({ addresses, lines }) =>
    addresses.flatMap((address) =>
      lines.flatMap((line) => line.split(/&&|;|\|/)).map((line) => ({ address, line })),
    ),
  );
  const put = commands.findIndex(({ line }) => /^gyre put .*https:.*--token-file/.test(line));
  if (put === -1) throw new Error("The page has no put over HTTPS with a token");
  return commands.slice(0, put + 1).filter(({ line }) => !line.startsWith("scp "));
}
