/**
 * The golden files of the peer messages, `test/fixtures/golden/messages/NAME.txt`. The fields are MessagePack, in hex:
 *
 *     kind NUMBER NAME ON-DISK-FULL
 *
 *     from RELEASED-COMMIT | later
 *       request HEX
 *       response HEX
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { MessageKind } from "../../src/cluster/peers/wire/peer-channel.ts";
import type { DataMessage } from "../../src/replication/messages/declaration.ts";

const FOLDER = fileURLToPath(new URL("../fixtures/golden/messages/", import.meta.url));
const SOURCES = fileURLToPath(new URL("../../src/", import.meta.url));
/** The origin of an exchange that was not recorded from the previous release. */
export const LATER = "later";

export type AnyMessage = DataMessage<unknown, unknown>;

export interface GoldenExchange {
  readonly origin: string;
  readonly request: string;
  readonly response: string;
}

export interface GoldenFile {
  readonly heading: string;
  readonly exchanges: readonly GoldenExchange[];
}

export function headingOf({ id, name, onDiskFull }: MessageKind): string {
  return `kind ${id} ${name} ${onDiskFull}`;
}

export function goldenNames(): string[] {
  return readdirSync(FOLDER)
    .sort()
    .map((file) => file.replace(/\.txt$/, ""));
}

/** Null if there is no such file. @throws Error if it is malformed. */
export function readGolden(name: string): GoldenFile | null {
  const path = `${FOLDER}${name}.txt`;
  if (!existsSync(path)) return null;
  const [heading = "", ...blocks] = readFileSync(path, "utf8").trim().split("\n\n");
  const exchanges = blocks.map((block): GoldenExchange => {
    const found = /^from (\w+)\n {2}request ([\da-f]+)\n {2}response ([\da-f]+)$/.exec(block);
    if (found === null) throw new Error(`Cannot read this exchange in ${path}:\n${block}`);
    const [, origin = "", request = "", response = ""] = found;
    return { origin, request, response };
  });
  return { heading, exchanges };
}

export function writeGolden(name: string, { heading, exchanges }: GoldenFile): void {
  const blocks = exchanges.map(
    ({ origin, request, response }) =>
      `from ${origin}\n  request ${request}\n  response ${response}`,
  );
  writeFileSync(`${FOLDER}${name}.txt`, `${[heading, ...blocks].join("\n\n")}\n`);
}

/** Finds the declarations in the sources, so that none can be missing from a list. */
export async function declaredKinds(): Promise<AnyMessage[]> {
  const kinds: AnyMessage[] = [];
  for (const file of readdirSync(SOURCES, { recursive: true, encoding: "utf8" })) {
    if (!file.endsWith(".ts")) continue;
    const text = readFileSync(SOURCES + file, "utf8");
    for (const [, name = ""] of text.matchAll(
      /\bconst (\w+)[^=;]*=\s+(?:control|data)Message\b/g,
    )) {
      const kind: AnyMessage | undefined = (await import(SOURCES + file))[name];
      if (kind === undefined) throw new Error(`src/${file} must export the message ${name}`);
      kinds.push(kind);
    }
  }
  return kinds.sort((a, b) => a.id - b.id);
}
