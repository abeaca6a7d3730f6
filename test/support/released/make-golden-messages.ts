/**
 * Writes the golden files of the peer messages.
 *
 *     node test/support/released/make-golden-messages.ts previous      records all kinds from the previous release
 *     node test/support/released/make-golden-messages.ts later NAME    adds the forms of one kind that today's simulator shows
 *                                                              and its file lacks
 *     node test/support/released/make-golden-messages.ts later NAME REQUEST RESPONSE
 *                                                              adds one exchange, given as JSON arrays of fields.
 *                                                              "0x0a1b" stands for bytes
 */
import { fileURLToPath } from "node:url";
import { encode } from "@msgpack/msgpack";
import { decodeWire } from "../../../src/cluster/peers/wire/peer-codec.ts";
import { bytesToHex, hexToBytes } from "../../../src/core/base/bytes.ts";
import { declaredKinds, headingOf, LATER, readGolden, writeGolden } from "../golden-messages.ts";
import { takeReleased } from "../harness/released-program.ts";
import { COMMITS, PREVIOUS_RELEASE } from "../harness/versions.ts";
import { featuresOf, recordMessages } from "./record-messages.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

/** Replaces the exchanges of earlier releases, and keeps those of `later`. */
async function recordPrevious(): Promise<void> {
  const origin = COMMITS[PREVIOUS_RELEASE];
  const released = takeReleased(origin, "test");
  if (released === null) throw new Error(`Cannot record ${origin}: this clone lacks the commit`);
  try {
    for (const [kind, recorded] of await recordMessages(released.root)) {
      const others = (readGolden(kind.name)?.exchanges ?? []).filter((one) => one.origin === LATER);
      const exchanges = [...others, ...recorded.map((one) => ({ ...one, origin }))];
      writeGolden(kind.name, { heading: headingOf(kind), exchanges });
    }
  } finally {
    released.remove();
  }
}

async function recordLater(name: string): Promise<void> {
  const found = [...(await recordMessages(ROOT))].find(([kind]) => kind.name === name);
  if (found === undefined) throw new Error(`Cannot record ${name}: the simulator never sends it`);
  const [kind, recorded] = found;
  const known = readGolden(name)?.exchanges ?? [];
  const shown = new Set(
    known.flatMap(({ request, response }) => [
      ...featuresOf(decodeWire(hexToBytes(request)), "request"),
      ...featuresOf(decodeWire(hexToBytes(response)), "response"),
    ]),
  );
  const added = recorded.filter(({ features }) => [...features].some((one) => !shown.has(one)));
  const exchanges = [...known, ...added.map((one) => ({ ...one, origin: LATER }))];
  writeGolden(name, { heading: headingOf(kind), exchanges });
}

async function addExample(name: string, request: string, response: string): Promise<void> {
  const kind = (await declaredKinds()).find((one) => one.name === name);
  if (kind === undefined) throw new Error(`Cannot add to ${name}: src/ declares no such message`);
  const added = { origin: LATER, request: hexOf(request), response: hexOf(response) };
  const exchanges = [...(readGolden(name)?.exchanges ?? []), added];
  writeGolden(name, { heading: headingOf(kind), exchanges });
}

function hexOf(json: string): string {
  const withBytes = (_: string, value: unknown): unknown =>
    typeof value === "string" && value.startsWith("0x") ? hexToBytes(value.slice(2)) : value;
  return bytesToHex(encode(JSON.parse(json, withBytes)));
}

const [origin, name, request, response] = process.argv.slice(2);
if (origin === "previous") await recordPrevious();
else if (origin === LATER && name !== undefined && request === undefined) await recordLater(name);
else if (
  origin === LATER &&
  name !== undefined &&
  request !== undefined &&
  response !== undefined
) {
  await addExample(name, request, response);
} else {
  console.error(`Usage: make-golden-messages.ts previous | ${LATER} NAME [REQUEST RESPONSE]`);
  process.exitCode = 2;
}
