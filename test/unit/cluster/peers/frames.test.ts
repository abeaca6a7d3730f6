import { describe, expect, test } from "bun:test";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import { Keyring } from "../../../../src/cluster/peers/auth/keyring.ts";
import {
  type AdmittedUpgrade,
  PeerAuthenticator,
} from "../../../../src/cluster/peers/auth/peer-authenticator.ts";
import {
  type CallerSession,
  makeHello,
  readHelloResponse,
} from "../../../../src/cluster/peers/auth/peer-sessions.ts";
import { FRAME_BODY_BYTES_MAX, Framer } from "../../../../src/cluster/peers/wire/frames.ts";
import { concatBytes } from "../../../../src/core/base/bytes.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { ALICE, BOB, LogCapture, SECRET, seededRandom } from "./peer-harness.ts";

/** Alice's session with Bob. */
function sessionWithBob() {
  const keyring = new Keyring(systemCrypto, [SECRET]);
  const shared = { crypto: systemCrypto, clock: new VirtualClock(), keyring };
  const alice = { ...shared, random: seededRandom(1), self: ALICE };
  const logger = new LogCapture();
  const bob = new PeerAuthenticator({ ...shared, random: seededRandom(2), logger, self: BOB });
  const hello = makeHello(alice, BOB);
  const session = readHelloResponse(alice, hello, bob.hello(hello.auth)) as CallerSession;
  const openStream = () => {
    const upgrade = session.signUpgrade();
    const { auth, framer } = bob.upgrade(upgrade) as AdmittedUpgrade;
    const caller = session.verifyUpgrade(upgrade, auth) as Framer;
    return { upgrade, auth, caller, receiver: framer };
  };
  return { bob, session, openStream };
}

/** The marks of the frames that are accepted, and then "refused" if one is not. */
function read(framer: Framer, ...chunks: readonly Uint8Array[]): (number | "refused")[] {
  const marks: number[] = [];
  const isGood = chunks.every((chunk) => framer.open(chunk, ({ mark }) => marks.push(mark)));
  return isGood ? marks : [...marks, "refused"];
}

const BODY = Uint8Array.of(1, 2, 3);

describe("frames", () => {
  test("arrive whole wherever the connection splits them", () => {
    const frames = [
      { status: 0, mark: -7, body: BODY },
      { status: 421, mark: 2 ** 31 - 1, body: new Uint8Array(0) },
      { status: 200, mark: 1, body: new Uint8Array(FRAME_BODY_BYTES_MAX).fill(9) },
    ];
    const { caller, receiver } = sessionWithBob().openStream();
    for (let cut = 0; cut < 100; cut++) {
      const bytes = concatBytes(
        ...frames.map((one) => caller.seal(one.status, one.mark, one.body)),
      );
      const opened: unknown[] = [];
      for (const chunk of [bytes.slice(0, cut), bytes.slice(cut, -1), bytes.slice(-1)]) {
        expect(receiver.open(chunk, (frame) => opened.push(frame))).toBe(true);
      }
      expect(opened).toEqual(frames);
    }
  });

  test("are refused if any bit has changed", () => {
    const key = new Uint8Array(32).fill(1);
    const frame = new Framer(systemCrypto, key, key).seal(200, 1, BODY);
    expect(read(new Framer(systemCrypto, key, key), frame)).toEqual([1]);
    for (let bit = 0; bit < 8 * frame.length; bit++) {
      const forged = frame.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte));
      // A changed length makes the reader wait for more.
      const more = new Uint8Array(FRAME_BODY_BYTES_MAX);
      expect(read(new Framer(systemCrypto, key, key), forged, more)).toEqual(["refused"]);
    }
  });

  test("cannot be replayed", () => {
    const { caller, receiver } = sessionWithBob().openStream();
    const frame = caller.seal(0, 1, BODY);
    expect(read(receiver, frame, frame)).toEqual([1, "refused"]);
  });

  test("cannot overtake each other", () => {
    const { caller, receiver } = sessionWithBob().openStream();
    const first = caller.seal(0, 1, BODY);
    expect(read(receiver, caller.seal(0, 2, BODY), first)).toEqual(["refused"]);
  });

  test("cannot be reflected", () => {
    const { caller, receiver } = sessionWithBob().openStream();
    expect(read(caller, caller.seal(0, 1, BODY))).toEqual(["refused"]);
    expect(read(receiver, receiver.seal(200, 1, BODY))).toEqual(["refused"]);
  });

  test("cannot be moved to another stream of the same session", () => {
    const { openStream } = sessionWithBob();
    const [one, other] = [openStream(), openStream()];
    expect(read(other.receiver, one.caller.seal(0, 1, BODY))).toEqual(["refused"]);
    expect(read(other.caller, one.receiver.seal(200, 1, BODY))).toEqual(["refused"]);
  });

  test("are not passed on if they are truncated", () => {
    const { caller, receiver } = sessionWithBob().openStream();
    expect(read(receiver, caller.seal(0, 1, BODY).slice(0, -8))).toEqual([]);
    expect(read(receiver, caller.seal(0, 2, BODY))).toEqual(["refused"]);
  });

  test("are refused at their head if they are too large", () => {
    const { receiver } = sessionWithBob().openStream();
    const length = FRAME_BODY_BYTES_MAX + 1;
    expect(read(receiver, Uint8Array.of(length >> 8, length, 0, 0, 0, 0, 0, 0))).toEqual([
      "refused",
    ]);
  });
});

describe("an upgrade", () => {
  const REFUSED = { status: 401, auth: "", body: new Uint8Array(0) };

  test("is accepted once", () => {
    const { bob, openStream } = sessionWithBob();
    expect(bob.upgrade(openStream().upgrade)).toEqual(REFUSED);
  });

  test("is refused if any character has changed, or if it is another kind of header", () => {
    const { bob, session } = sessionWithBob();
    const upgrade = session.signUpgrade();
    const changed = [...upgrade].map(
      (old, at) => upgrade.slice(0, at) + (old === "4" ? "8" : "4") + upgrade.slice(at + 1),
    );
    for (const header of [...changed, "", "u1....", session.sign(new Uint8Array(0), 0).auth]) {
      expect(bob.upgrade(header)).toEqual(REFUSED);
    }
    expect("framer" in bob.upgrade(upgrade)).toBe(true);
  });

  test("does not succeed with the response to another one, or with its own header", () => {
    const { session, openStream } = sessionWithBob();
    const upgrade = session.signUpgrade();
    for (const response of [openStream().auth, upgrade, ""]) {
      expect(session.verifyUpgrade(upgrade, response)).toBeUndefined();
    }
  });
});
