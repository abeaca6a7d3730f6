/** What the two ends of a watch parse: the server an id to resume from, the client a stream of events. */
import assert from "node:assert/strict";
import { createEventParser } from "../../../../src/client/watch/event-parser.ts";
import { decodeId, encodeId } from "../../../../src/replication/watch/position.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { chunksOf, mutateBytes } from "../mutate.ts";
import type { Target } from "../target.ts";

const hasher = await createTestHasher();
const CHECKSUM_BYTES = 4;
const IDS = [[], [1], [0, 300, 2 ** 40]].map((sequences) =>
  encodeId(hasher, {
    scope: "a scope!",
    asOfMs: 1_767_225_600_000,
    dueMs: sequences.length === 1 ? 1_767_225_660_000 : Number.POSITIVE_INFINITY,
    positions: new Map(
      sequences.map((sequence, node) => [`tag${node}`, { databaseTag: "abcdef", sequence }]),
    ),
  }),
);
const BODIES = {
  samples: IDS.map((id) => Buffer.from(id, "base64url").subarray(0, -CHECKSUM_BYTES)),
  words: ["\x80", "\x7f", "\x80\0", "\xff".repeat(7)],
};

export const watchId: Target = {
  samples: IDS.map((id) => Buffer.from(id)),
  words: [..."=+/-_A"],
  // The checksum is no secret, so any bytes can get past it.
  mutateStructure: (random) => {
    const body = mutateBytes(random.pick(BODIES.samples), BODIES, random);
    const checksum = hasher.hash128(body).subarray(0, CHECKSUM_BYTES);
    return Buffer.from(Buffer.concat([body, checksum]).toString("base64url"));
  },
  check: (input) => {
    const id = decodeId(hasher, input.toString("latin1"));
    if (id === null || id.scope === "") return false;
    assert.deepEqual(decodeId(hasher, encodeId(hasher, id)), id);
    return true;
  },
};

export const watchEvents: Target = {
  samples: [
    ':\n\nevent: put\ndata: {"key":"é🌀","value":"YQ=="}\n\nevent: mark\nid: AQID\ndata: {}\n\n',
    'event:delete\r\ndata:{"key":"a: b"}\r\n\r\n: comment\r\n',
  ].map((text) => Buffer.from(text)),
  words: ["event", "data", "id", "retry", ":", ": ", "\n\n", "\xe2\x80\xa8"],
  check: (input, random) => {
    const events = chunksOf(input, random).flatMap(createEventParser());
    assert.deepEqual(events, createEventParser()(input));
    return events.length > 0;
  },
};
