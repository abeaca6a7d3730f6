import { describe, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { systemCrypto as crypto } from "../../../runtimes/system/system-crypto.ts";
import { announcedAuthority, onFirstRecord } from "../../../runtimes/tls/client-hello.ts";
import { deriveCredentials } from "../../../runtimes/tls/derived-credentials.ts";
import { type Pems, trialHandshake } from "../../../runtimes/tls/handshake.ts";
import { NO_EXPIRY_MS } from "../../../src/env/peer-tls-status.ts";
import { openssl } from "../../support/certificates.ts";
import { RUNTIME, temporaryDirectory } from "../../support/sqlite-drivers.ts";

/** That of the worked example in docs/internals/protocol/authentication.md. */
const SECRET = Uint8Array.from({ length: 32 }, (_, index) => index);
const derive = () => deriveCredentials({ crypto, secrets: [SECRET] });

describe.skipIf(RUNTIME === "deno")("credentials from the cluster secret", () => {
  // Computed with `openssl kdf` and `openssl pkey`. A change would cut off the nodes of earlier versions.
  test("have the authority of the worked example", () => {
    const authority = new X509Certificate(derive().pems.ca);
    const key = authority.publicKey.export({ type: "spki", format: "der" }).subarray(-32);
    expect([authority.subject, key.toString("hex")]).toEqual([
      "CN=gyre-secret-07b1cd3f770b",
      "b89890bb4da34f66083e1247d090e9aa02d1eb8d314109399ab2ea3e7f756850",
    ]);
  });

  test("have a new key each time, which cannot sign certificates", () => {
    const [one, other] = [derive().pems, derive().pems];
    expect(one.key).not.toBe(other.key);
    const [own, authority] = [new X509Certificate(one.cert), new X509Certificate(other.ca)];
    expect([own.verify(authority.publicKey), own.ca, authority.ca]).toEqual([true, false, true]);
  });

  // The file has what 0.8.0 derived from SECRET.
  test("are accepted by the authority of 0.8.0, and accept its certificate", async () => {
    const file = join(import.meta.dirname, "../../fixtures/released/derived-by-0.8.0.json");
    const released: Pems = JSON.parse(readFileSync(file, "utf8"));
    const { pems } = derive();
    expect(await trialHandshake({ ...pems, ca: released.ca })).toBeNull();
    expect(await trialHandshake({ ...released, ca: pems.ca })).toBeNull();
  });

  // A peer whose authority has another identifier would refuse the certificate.
  test("name their authority by the key identifier of the worked example", () => {
    const { raw } = new X509Certificate(derive().pems.cert);
    expect(raw.toString("hex")).toContain("8014d7267285a9aaba8d1e8c4e87035c0cd3c8abcf8c");
  });

  test("pass OpenSSL's strict check of RFC 5280", () => {
    const directory = temporaryDirectory();
    try {
      const at = (name: string): string => join(directory.path, name);
      for (const [name, text] of Object.entries(derive().pems)) writeFileSync(at(name), text);
      expect(() =>
        openssl("verify", "-x509_strict", "-CAfile", at("ca"), at("cert")),
      ).not.toThrow();
    } finally {
      directory.remove();
    }
  });

  test("are valid whatever the clock says", () => {
    const { cert, ca } = derive().pems;
    for (const { validFrom, validTo } of [cert, ca].map((pem) => new X509Certificate(pem))) {
      expect([Date.parse(validFrom), Date.parse(validTo)]).toEqual([0, NO_EXPIRY_MS]);
    }
  });
});

test("the caller's authority is found in a hello that arrives byte by byte, and no byte is lost", async () => {
  const name = "gyre-secret-07b1cd3f770b";
  const hello = Buffer.concat([Buffer.of(0x16, 3, 1, 0, name.length), Buffer.from(name)]);
  const socket = new PassThrough();
  const found: (string | null)[] = [];
  onFirstRecord(socket as unknown as Socket, (first) => {
    found.push(first && announcedAuthority(first));
  });
  for (const byte of hello) {
    socket.write(Buffer.of(byte));
    await setImmediate();
  }
  expect([found, socket.read()]).toEqual([[name], hello]);
});
