/**
 * The credentials of `--peer-tls auto`: one certificate authority for each cluster secret, and a new key for this
 * process. docs/internals/protocol/authentication.md has the format, on which all versions must agree.
 */
import { Buffer } from "node:buffer";
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
} from "node:crypto";
import type { Crypto } from "../../src/env/crypto.ts";
import { peerAuthorityKeys } from "../../src/node.ts";
import type { Pems } from "./handshake.ts";

export interface ClusterSecrets {
  readonly crypto: Crypto;
  /** In the order of the secret file. */
  readonly secrets: readonly Uint8Array[];
}

export interface DerivedCredentials {
  readonly pems: Pems;
  /** The name of the first secret's authority, which has signed the certificate. */
  readonly issuer: string;
  /** The names of all trusted authorities. */
  readonly authorities: readonly string[];
}

interface Party {
  readonly name: string;
  readonly privateKey: KeyObject;
}

/** DER tags (X.690). The last three are numbered fields of RFC 5280 (4.1 and 4.2.1.1). */
const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  objectId: 0x06,
  text: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  version: 0xa0,
  extensions: 0xa3,
  keyIdentifier: 0x80,
} as const;

const ED25519 = sequence(objectId("2b6570"));
const COMMON_NAME = objectId("550403");
const BASIC_CONSTRAINTS = objectId("551d13");
const KEY_USAGE = objectId("551d0f");
const SUBJECT_KEY_ID = objectId("551d0e");
const AUTHORITY_KEY_ID = objectId("551d23");
/** Key usages: the number of unused bits, then the bits. */
const KEY_CERT_SIGN = der(TAG.bits, Buffer.of(2, 0x04));
const DIGITAL_SIGNATURE = der(TAG.bits, Buffer.of(7, 0x80));
const TRUE = der(TAG.boolean, Buffer.of(0xff));
/** From 1970 to the time that means "no expiry" (RFC 5280, 4.1.2.5), so that no clock is wrong enough to matter. */
const ALWAYS = sequence(
  der(TAG.utcTime, Buffer.from("700101000000Z")),
  der(TAG.generalizedTime, Buffer.from("99991231235959Z")),
);

/** @throws Error if there is no secret, or one is too short or given twice. */
export function deriveCredentials({ crypto, secrets }: ClusterSecrets): DerivedCredentials {
  const keys = peerAuthorityKeys(crypto, secrets);
  const authorities = keys.all.map(authorityOf);
  const issuer = authorityOf(keys.active);
  // Every TLS 1.3 library supports P-256 in a handshake (RFC 8446, 9.1). Ed25519 is optional there.
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const pems = {
    cert: certificate({ name: "gyre-node", privateKey }, issuer),
    key: String(privateKey.export({ type: "pkcs8", format: "pem" })),
    ca: authorities.map((each) => certificate(each, each)).join(""),
  };
  return { pems, issuer: issuer.name, authorities: authorities.map(({ name }) => name) };
}

/** Any 32 bytes are an Ed25519 key. The names differ, because a TLS library tries only one authority of a name. */
function authorityOf({ keyId, key }: { keyId: string; key: Uint8Array }): Party {
  // RFC 8410, 7.
  const pkcs8 = sequence(integer(0), ED25519, der(TAG.octets, der(TAG.octets, key)));
  const privateKey = createPrivateKey({ key: pkcs8, format: "der", type: "pkcs8" });
  return { name: `gyre-secret-${keyId}`, privateKey };
}

/** As PEM. A self-signed certificate is an authority, and no other can sign. */
function certificate(subject: Party, issuer: Party): string {
  const signed = sequence(
    der(TAG.version, integer(2)),
    // The first byte keeps the serial number positive.
    integer(1, ...randomBytes(15)),
    ED25519,
    nameOf(issuer),
    ALWAYS,
    nameOf(subject),
    publicKeyOf(subject),
    der(TAG.extensions, extensions(subject, issuer)),
  );
  const signature = der(TAG.bits, Buffer.of(0), sign(null, signed, issuer.privateKey));
  const base64 = sequence(signed, ED25519, signature).toString("base64");
  return `-----BEGIN CERTIFICATE-----\n${base64.replace(/.{1,64}/g, "$&\n")}-----END CERTIFICATE-----\n`;
}

/** Those that RFC 5280, 4.2.1 requires. TRUE after an id marks the extension as critical. */
function extensions(subject: Party, issuer: Party): Buffer {
  const isAuthority = subject === issuer;
  const value = (content: Uint8Array): Buffer => der(TAG.octets, content);
  return sequence(
    sequence(BASIC_CONSTRAINTS, TRUE, value(isAuthority ? sequence(TRUE) : sequence())),
    sequence(KEY_USAGE, TRUE, value(isAuthority ? KEY_CERT_SIGN : DIGITAL_SIGNATURE)),
    sequence(SUBJECT_KEY_ID, value(der(TAG.octets, keyIdentifier(subject)))),
    sequence(AUTHORITY_KEY_ID, value(sequence(der(TAG.keyIdentifier, keyIdentifier(issuer))))),
  );
}

function keyIdentifier(party: Party): Buffer {
  return createHash("sha256").update(publicKeyOf(party)).digest().subarray(0, 20);
}

function publicKeyOf({ privateKey }: Party): Buffer {
  return createPublicKey(privateKey).export({ type: "spki", format: "der" });
}

function nameOf({ name }: Party): Buffer {
  return sequence(der(TAG.set, sequence(COMMON_NAME, der(TAG.text, Buffer.from(name)))));
}

function integer(...bytes: readonly number[]): Buffer {
  return der(TAG.integer, Buffer.from(bytes));
}

function objectId(hex: string): Buffer {
  return der(TAG.objectId, Buffer.from(hex, "hex"));
}

function sequence(...parts: readonly Uint8Array[]): Buffer {
  return der(TAG.sequence, ...parts);
}

/** REQUIRES: less than 64 KiB. */
function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const digits = length < 0x100 ? [length] : [length >> 8, length & 0xff];
  const head = length < 0x80 ? [tag, length] : [tag, 0x80 + digits.length, ...digits];
  return Buffer.concat([Buffer.from(head), content]);
}
