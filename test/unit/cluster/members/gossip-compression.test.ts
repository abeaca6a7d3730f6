import { expect, test } from "bun:test";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import {
  CONTENTS_PER_MEMBER,
  KNOWN_MEMBERS_MAX,
} from "../../../../src/cluster/members/cluster-limits.ts";
import {
  type Entries,
  GossipCompression,
} from "../../../../src/cluster/members/gossip-compression.ts";
import {
  decodeEntry,
  encodeEntry,
  type MemberEntry,
} from "../../../../src/cluster/members/member-entry.ts";
import type { DiskReport } from "../../../../src/cluster/members/member-report.ts";
import { hexToBytes } from "../../../../src/core/base/bytes.ts";
import { parseNodeId } from "../../../../src/core/base/ids.ts";
import { entryOf, idleEntry } from "../../../support/member-entries.ts";

interface Side {
  readonly own: MemberEntry;
  readonly compression: GossipCompression;
}

const idOf = (n: number) => parseNodeId(n.toString(16).padStart(32, "0"));

function sideOf(n: number, nonce = n): Side {
  const own = entryOf({ id: idOf(n), nonce });
  return { own, compression: new GossipCompression(systemCrypto, nonce) };
}

/** One character for each entry: `E` whole, `h` a heartbeat. */
function formOf({ entries, compressed }: Entries): string {
  return "E".repeat(entries.length) + "h".repeat(compressed?.heartbeats.length ?? 0);
}

function exchange(from: Side, to: Side, push: MemberEntry[], pull: MemberEntry[] = []) {
  const request = from.compression.request(to.own, push);
  const { entries: pushed, respond } = to.compression.onRequest(from.own.id, request);
  const response = respond(pull);
  const { entries: pulled, isComplete } = from.compression.onResponse(to.own.id, request, response);
  return { form: `${formOf(request)}/${formOf(response)}`, pushed, pulled, isComplete };
}

/** Makes the side forget all contents of the member of `idleEntry`. */
function displace(side: Side): void {
  const others = Array.from({ length: CONTENTS_PER_MEMBER }, (_, n) =>
    idleEntry(1, { keys: n + 1 }),
  );
  exchange(sideOf(9), side, others);
}

test("an idle member's entry travels whole once, and is then rebuilt exactly from heartbeats", () => {
  const [a, b] = [sideOf(1), sideOf(2)];
  expect(exchange(a, b, [idleEntry(1)], [idleEntry(2)]).form).toBe("E/h");
  const { form, pushed, pulled } = exchange(b, a, [idleEntry(500)], [idleEntry(900)]);
  expect(form).toBe("h/h");
  expect([...pushed, ...pulled].map(encodeEntry)).toEqual(
    [500, 900].map((n) => encodeEntry(idleEntry(n))),
  );
});

test("a content's digest is that of the example in the protocol's description", () => {
  const [a, b] = [sideOf(1), sideOf(2)];
  const url = "http://b:7070";
  const report = [6, [null, null, false], 0, ["1.0.0", 900, 500, null, false]];
  const entry = decodeEntry([
    "b".repeat(32),
    1,
    5,
    7,
    url,
    url,
    "eu",
    "a",
    0,
    1,
    0,
    0,
    0,
    0,
    0,
    229_355,
    "",
    report,
  ]);
  exchange(a, b, [entry]);
  const [heartbeat] = a.compression.request(b.own, [entry]).compressed?.heartbeats ?? [];
  expect(heartbeat).toEqual({
    digest: hexToBytes("6dca7417bf9ed90e"),
    counter: 7,
    readsWindow: 0,
    freeBytes: 500,
    fsyncMs: null,
    peersFsyncMs: null,
  });
});

test("new fsync times need only a heartbeat, but a slow disk sends the entry whole", () => {
  const [a, b] = [sideOf(1), sideOf(2)];
  const withDisk = (counter: number, disk: DiskReport): MemberEntry => {
    const entry = idleEntry(counter);
    return { ...entry, report: { ...entry.report, sequence: counter - 1, disk } };
  };
  exchange(a, b, [withDisk(1, { fsyncMs: 2, peersFsyncMs: null, isSlow: false })]);
  const changed = withDisk(2, { fsyncMs: 0.25, peersFsyncMs: 1.5, isSlow: false });
  expect(exchange(a, b, [changed])).toMatchObject({ form: "h/", pushed: [changed] });
  const slow = withDisk(3, { fsyncMs: 90, peersFsyncMs: 1.5, isSlow: true });
  expect(exchange(a, b, [slow]).form).toBe("E/");
});

test.each([
  { leaving: true },
  { keys: 1 },
  { nonce: 2 },
  { incarnation: 2 },
  { peerUrl: "http://10.0.0.3:7071" },
  { report: idleEntry(1).report },
] as Partial<MemberEntry>[])("any other change sends the entry whole (%#)", (change) => {
  const [a, b] = [sideOf(1), sideOf(2)];
  exchange(a, b, [idleEntry(1)]);
  expect(exchange(a, b, [idleEntry(2, change)]).form).toBe("E/");
});

test("an entry is sent whole until the peer has shown that it has arrived", () => {
  const [a, b] = [sideOf(1), sideOf(2)];
  const known = idleEntry(1, { id: idOf(3) });
  exchange(a, b, [known]);
  // A lost request, and then a lost response.
  a.compression.request(b.own, [idleEntry(1)]);
  expect(formOf(a.compression.request(b.own, [idleEntry(2)]))).toBe("E");
  b.compression.onRequest(a.own.id, a.compression.request(b.own, [known])).respond([idleEntry(3)]);
  expect(exchange(a, b, [known], [idleEntry(4)])).toMatchObject({ form: "h/E", isComplete: true });
});

test("a peer's new process gets whole entries, in requests and in responses", () => {
  const [a, b] = [sideOf(1), sideOf(2)];
  const known = idleEntry(1, { id: idOf(3) });
  exchange(a, b, [idleEntry(1), known]);
  expect(formOf(a.compression.request(sideOf(2, 77).own, [idleEntry(2)]))).toBe("E");
  // The new process has got one content from this side, whose note of that is older.
  const { compressed } = b.compression.request(a.own, [known]);
  const request = { entries: [], compressed: compressed && { ...compressed, nonce: 77 } };
  expect(formOf(a.compression.onRequest(b.own.id, request).respond([idleEntry(2)]))).toBe("E");
});

test("a heartbeat of a request that is not understood makes the next request whole", () => {
  const [a, b] = [sideOf(1), sideOf(2)];
  exchange(a, b, [idleEntry(1)]);
  displace(b);
  expect(exchange(a, b, [idleEntry(2)])).toMatchObject({
    form: "h/",
    pushed: [],
    isComplete: false,
  });
  expect(exchange(a, b, [idleEntry(2)])).toMatchObject({ form: "E/", isComplete: true });
});

test("a heartbeat of a response that is not understood makes the next response whole", () => {
  const [a, b] = [sideOf(1), sideOf(2)];
  exchange(a, b, [a.own, idleEntry(1)]);
  displace(a);
  const again = () => exchange(a, b, [a.own], [idleEntry(2)]);
  expect(again()).toMatchObject({ form: "h/h", pulled: [], isComplete: false });
  expect(again()).toMatchObject({ form: "E/E", isComplete: true });
});

test("the contents of the member that was mentioned least recently make way for a new member's", () => {
  const [a, b] = [sideOf(1), sideOf(2)];
  const [first, second] = [entryOf({ id: idOf(3) }), entryOf({ id: idOf(4) })];
  exchange(a, b, [first, second]);
  exchange(a, b, [first]);
  const many = Array.from({ length: KNOWN_MEMBERS_MAX }, (_, n) => entryOf({ id: idOf(10 + n) }));
  exchange(sideOf(9), b, many);
  expect(exchange(a, b, [first, second]).pushed.map(({ id }) => id)).toEqual([first.id]);
});

test("a heartbeat that would give a report a negative sequence is not expanded", () => {
  const [a, b] = [sideOf(1), sideOf(2)];
  exchange(a, b, [idleEntry(1)]);
  expect(exchange(a, b, [idleEntry(0)])).toMatchObject({ form: "h/", pushed: [] });
});

// A later version's digest covers fields that this one drops, so the two name one entry differently.
test("the response to a repeat is complete, even if the sides disagree on every digest", () => {
  const sha256 = (bytes: Uint8Array) => systemCrypto.sha256(systemCrypto.sha256(bytes));
  const later = { ...sideOf(1), compression: new GossipCompression({ sha256 }, 1) };
  const b = sideOf(2);
  expect(exchange(later, b, [idleEntry(1)], [idleEntry(2)]).isComplete).toBe(false);
  const repeat = later.compression.request(b.own, [idleEntry(1)], true);
  const response = b.compression.onRequest(later.own.id, repeat).respond([idleEntry(2)]);
  expect(later.compression.onResponse(b.own.id, repeat, response)).toEqual({
    entries: [idleEntry(2)],
    isComplete: true,
  });
});
