import { expect, test } from "bun:test";
import { encode } from "@msgpack/msgpack";
import { createSystemHasher } from "../../../runtimes/system/system-hasher.ts";
import type { WireFields } from "../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeWire } from "../../../src/cluster/peers/wire/peer-codec.ts";
import { bytesToHex, hexToBytes } from "../../../src/core/base/bytes.ts";
import { EMPTY_RECORD } from "../../../src/core/records/record.ts";
import { identityOf, type WriteMessage } from "../../../src/replication/messages/data-messages.ts";
import {
  type AnyMessage,
  declaredKinds,
  goldenNames,
  headingOf,
  readGolden,
} from "../../support/golden-messages.ts";

const kinds = await declaredKinds();
const hasher = await createSystemHasher();
/** A decoded large value names the node that holds it. Only one that names none can be encoded again. */
const NO_PEER = null as never;

test("each kind of peer message has a golden file, and each golden file a kind", () => {
  expect(kinds.map(({ name }) => name).sort()).toEqual(goldenNames().sort());
});

test("no two kinds have the same number", () => {
  expect(new Set(kinds.map(({ id }) => id)).size).toBe(kinds.length);
});

test.each(kinds)("$name keeps its number and its rule for a full disk", (kind) => {
  expect(readGolden(kind.name)?.heading).toBe(headingOf(kind));
  expect(readGolden(kind.name)?.exchanges.length).toBeGreaterThan(0);
});

test.each(kinds)("$name decodes its golden bytes, and encodes them again", (kind) => {
  for (const exchange of readGolden(kind.name)?.exchanges ?? []) {
    const request = kind.request.decode(fieldsOf(exchange.request), hasher, NO_PEER);
    expect(hexOf(fieldsAsSent(kind, request))).toBe(exchange.request);

    const fields = fieldsOf(exchange.response);
    const asked = withSendersState(request, fields);
    const response = kind.response.decode(fields, asked, hasher, NO_PEER);
    expect(hexOf(kind.response.encode(response, asked))).toBe(exchange.response);
  }
});

/** `sendRecord` appends the flag of a background write to the encoded fields. */
function fieldsAsSent(kind: AnyMessage, request: unknown): WireFields {
  const fields = kind.request.encode(request);
  const isBackground = kind.name === "write" && (request as WriteMessage).isBackground === true;
  return isBackground ? [...fields, true] : fields;
}

/**
 * Adds what a sender knows but does not send: the number of owners, and the records whose identities a read carries.
 * Those records are not in the file, so an empty one takes their place.
 */
function withSendersState(request: unknown, response: WireFields): unknown {
  if (typeof request !== "object" || request === null) return request;
  const known = identityOf(EMPTY_RECORD);
  if ("flat" in request && "bodyBytesMax" in request) {
    const reads = response.map(() => ({ known: EMPTY_RECORD }));
    return { ...request, reads, flat: reads.flatMap(() => ["", known]) };
  }
  const owners = Array.isArray(response[0]) ? response[0].length : 0;
  return { ...request, owners, known, knownRecord: EMPTY_RECORD };
}

function fieldsOf(hex: string): WireFields {
  return decodeWire(hexToBytes(hex)) as WireFields;
}

function hexOf(fields: WireFields): string {
  return bytesToHex(encode(fields));
}
