/** A gossip request with heartbeats. A node relays the entries that it rebuilds, so its peers must accept each of them. */
import assert from "node:assert/strict";
import { decode, encode } from "@msgpack/msgpack";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import { GOSSIP } from "../../../../src/cluster/members/gossip.ts";
import {
  type Entries,
  GossipCompression,
} from "../../../../src/cluster/members/gossip-compression.ts";
import { decodeEntry, encodeEntry } from "../../../../src/cluster/members/member-entry.ts";
import type { WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { decodeWire } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { asFields, BadMessageError } from "../../../../src/cluster/peers/wire/wire-read.ts";
import { FormatError } from "../../../../src/core/base/errors.ts";
import { parseNodeId } from "../../../../src/core/base/ids.ts";
import { entryOf, idleEntry } from "../../../support/member-entries.ts";
import { mutateValue } from "../mutate.ts";
import { attempt, type Bytes, REFUSED, type Target } from "../target.ts";
import { MSGPACK_WORDS } from "./msgpack.ts";

const SENDER = idleEntry(1).id;
const RECEIVER = entryOf({ id: parseNodeId("a".repeat(32)) });
const OTHER = parseNodeId("c".repeat(32));

/** The two sides after an exchange, from which they have the contents of two entries. */
function acquainted(): { sender: GossipCompression; receiver: GossipCompression } {
  const sender = new GossipCompression(systemCrypto, 1);
  const receiver = new GossipCompression(systemCrypto, RECEIVER.nonce);
  const request = sender.request(RECEIVER, [idleEntry(1), entryOf({ id: OTHER })]);
  sender.onResponse(RECEIVER.id, request, receiver.onRequest(SENDER, request).respond([]));
  return { sender, receiver };
}

function requestOf(entries: Entries): Bytes {
  const digests = { settingsDigest: new Uint8Array(16), accessDigest: new Uint8Array(16) };
  const rest = { generation: 0, version: 1, suspects: [], digest: null, wallMs: 0 };
  return Buffer.from(encode(GOSSIP.request.encode({ ...digests, ...rest, ...entries })));
}

const samples = [
  [idleEntry(2)],
  [idleEntry(300), entryOf({ id: OTHER, counter: 70_000 })],
  [idleEntry(3, { keys: 1 }), entryOf({ id: OTHER, counter: 2 })],
].map((entries) => requestOf(acquainted().sender.request(RECEIVER, entries)));

export const gossip: Target = {
  samples,
  words: MSGPACK_WORDS,
  mutateStructure: (random) => {
    const fields = decode(random.pick(samples)) as unknown[];
    // The last field has the heartbeats.
    const at = random.chance(0.7) ? fields.length - 1 : random.below(fields.length);
    return Buffer.from(encode(fields.with(at, mutateValue(fields[at], ["a"], random))));
  },
  check: (input) => {
    const value = attempt(FormatError, () => decodeWire(input));
    if (value === REFUSED) return false;
    const request = attempt(BadMessageError, () =>
      GOSSIP.request.decode(asFields(value, "gossip")),
    );
    if (request === REFUSED) return false;
    const { entries, respond } = acquainted().receiver.onRequest(SENDER, request);
    for (const entry of entries) {
      const fields = decodeWire(encode(encodeEntry(entry))) as WireFields;
      const relayed = attempt(BadMessageError, () => decodeEntry(fields));
      assert.notEqual(relayed, REFUSED, "peers refuse a rebuilt entry");
    }
    const sent = request.entries.length + (request.compressed?.heartbeats.length ?? 0);
    assert.equal(respond(entries).compressed?.hasMissed ?? false, entries.length < sent);
    return true;
  },
};
