/** Recomputes the examples in docs/internals/protocol/authentication.md and streams.md. A difference is a protocol change. */

import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import { Keyring } from "../../../../src/cluster/peers/auth/keyring.ts";
import {
  type Admitted,
  type AdmittedUpgrade,
  PeerAuthenticator,
} from "../../../../src/cluster/peers/auth/peer-authenticator.ts";
import {
  type CallerSession,
  makeHello,
  readHelloResponse,
} from "../../../../src/cluster/peers/auth/peer-sessions.ts";
import {
  EMPTY_STATUS,
  type Framer,
  REQUEST_STATUS,
} from "../../../../src/cluster/peers/wire/frames.ts";
import { encodeRequest, encodeResponse } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { bytesToHex } from "../../../../src/core/base/bytes.ts";
import type { Random } from "../../../../src/env/random.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";
import { ALICE, BOB, CLUSTER, LogCapture } from "./peer-harness.ts";

/** 00 00 .., then 01 01 .., then 02 02 ..: the example has no randomness. */
function countingRandom(start: number): Random {
  let next = start;
  return { bytes: (count) => new Uint8Array(count).fill(next++), below: () => 0 };
}

/** For each page, the steps of its example by their names. */
function examples(): Readonly<Record<string, Readonly<Record<string, string>>>> {
  const secret = Uint8Array.from({ length: 32 }, (_, i) => i);
  const keyring = new Keyring(systemCrypto, [secret]);
  const clock = new VirtualClock();
  const alice = { clock, crypto: systemCrypto, random: countingRandom(0xa0), keyring, self: ALICE };
  const authenticator = new PeerAuthenticator({
    crypto: systemCrypto,
    random: countingRandom(0xb0),
    clock: new VirtualClock(),
    logger: new LogCapture(),
    keyring,
    self: BOB,
  });
  const hello = makeHello(alice, BOB);
  const helloResponse = authenticator.hello(hello.auth);
  const session = readHelloResponse(alice, hello, helloResponse) as CallerSession;
  const body = encodeRequest(CLUSTER, [1, 250, [7, new Uint8Array([1, 2])]]);
  const request = session.sign(body, 0);
  const admitted = authenticator.admit(request.auth, body) as Admitted;
  const response = authenticator.respond(admitted, 200, encodeResponse([0, [42]]));
  expect(session.verify(request, response)).toBe("response");
  const lost = session.sign(body, 0);
  const restarted = new PeerAuthenticator({
    crypto: systemCrypto,
    random: countingRandom(0xc0),
    clock: new VirtualClock(),
    logger: new LogCapture(),
    keyring,
    self: BOB,
  });
  const rehello = restarted.admit(lost.auth, body);
  const upgrade = session.signUpgrade();
  const accepted = authenticator.upgrade(upgrade) as AdmittedUpgrade;
  const caller = session.verifyUpgrade(upgrade, accepted.auth) as Framer;
  const empty = new Uint8Array(0);
  const streams = {
    upgrade,
    "upgrade answer": accepted.auth,
    "first frame": bytesToHex(caller.seal(REQUEST_STATUS, 0, empty)),
    "first answer frame": bytesToHex(accepted.framer.seal(EMPTY_STATUS, 1, empty)),
    "request frame": bytesToHex(caller.seal(REQUEST_STATUS, 0, body)),
    "answer frame": bytesToHex(accepted.framer.seal(200, 2, response.body)),
  };
  const authentication = {
    "key id": keyring.active("peer-request").keyId,
    "request key": bytesToHex(keyring.active("peer-request").key),
    "answer key": bytesToHex(keyring.active("peer-response").key),
    hello: hello.auth,
    "hello answer": helloResponse.auth,
    "request body": bytesToHex(body),
    request: request.auth,
    "answer body": bytesToHex(response.body),
    response: response.auth,
    rehello: "auth" in rehello ? rehello.auth : "",
  };
  return { authentication, streams };
}

describe.each(Object.entries(examples()))("docs/internals/protocol/%s.md", (topic, steps) => {
  const page = readFileSync(
    new URL(`../../../../docs/internals/protocol/${topic}.md`, import.meta.url),
    "utf8",
  );
  for (const [name, value] of Object.entries(steps)) {
    test(`shows the ${name} of the worked example as it is`, () => {
      expect(value.length).toBeGreaterThan(0);
      expect(page.replaceAll(" ", "")).toContain(value);
    });
  }
});
