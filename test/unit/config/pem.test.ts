import { expect, test } from "bun:test";
import {
  certificatesIn,
  hasPassphrase,
  isTruncated,
  privateKeyIn,
} from "../../../src/config/pem.ts";
import { readClientCertificate } from "../../../src/import/sources/source-secret.ts";
import { createFakePlatform } from "../../support/cli-platform.ts";
import { PEM_LAYOUTS } from "../../support/pem-layouts.ts";

const block = (label: string, digit: string): string =>
  `-----BEGIN ${label}-----\n${digit.repeat(64)}\nAA==\n-----END ${label}-----\n`;
const [OWN, ISSUER] = [block("CERTIFICATE", "a"), block("CERTIFICATE", "b")];
const KEY = block("EC PRIVATE KEY", "k");

test.each(PEM_LAYOUTS)("a file with %s yields its strict blocks", async (_, layOut) => {
  const text = layOut(OWN + KEY + ISSUER);
  expect([certificatesIn(text), privateKeyIn(text), isTruncated(text)]).toEqual([
    [OWN, ISSUER],
    KEY,
    false,
  ]);
  const platform = createFakePlatform();
  await platform.files.writeText("both.pem", text);
  expect(await readClientCertificate(platform, "both.pem", undefined)).toEqual({
    cert: OWN + ISSUER,
    key: KEY,
  });
});

test("a cut anywhere in the last block is noticed", () => {
  for (let length = 1; length < ISSUER.length - 1; length++)
    expect([length, isTruncated(OWN + ISSUER.slice(0, length))]).toEqual([length, true]);
});

test("a truncated block is neither completed nor merged with the next", () => {
  const half = `${OWN.slice(0, 40)}\n`;
  expect(certificatesIn(half + ISSUER)).toEqual([`${half}\n`, ISSUER]);
});

test("a passphrase is recognized in both formats", () => {
  const legacy = KEY.replace("\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n");
  const keys = [KEY, legacy, block("ENCRYPTED PRIVATE KEY", "k")];
  expect(keys.map(privateKeyIn).map(hasPassphrase)).toEqual([false, true, true]);
});
