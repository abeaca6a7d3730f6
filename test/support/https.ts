/** Certificates and connections for tests of the HTTPS listener. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { connect as connectTls } from "node:tls";
import { trusting } from "../../runtimes/cli/trusting-fetch.ts";
import { pauseTcpToo } from "../../runtimes/http-server/tls-front.ts";
import { makeAuthority, makeCertificate } from "./certificates.ts";

/** With TEST_HTTPS=1, the tests of the client listener use the HTTPS listener instead. */
export const IS_HTTPS = process.env["TEST_HTTPS"] === "1";

interface TestCertificate {
  /** The text of each PEM file. */
  readonly ca: string;
  readonly pems: { readonly cert: string; readonly key: string };
}

let made: TestCertificate | undefined;

/** For 127.0.0.1 and localhost. One for the whole process. */
export function testCertificate(): TestCertificate {
  if (made !== undefined) return made;
  const directory = mkdtempSync(join(tmpdir(), "gyre-https-"));
  try {
    makeAuthority(directory, "ca");
    makeCertificate(directory, "server", "ca", {}, "IP:127.0.0.1,DNS:localhost");
    const read = (name: string) => readFileSync(join(directory, name), "utf8");
    made = { ca: read("ca.pem"), pems: { cert: read("server.pem"), key: read("server.key") } };
    return made;
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** A connection to a listener on loopback, over TLS if its URL says so. */
export function connectTo(url: string): Socket {
  const to = { host: "127.0.0.1", port: Number(new URL(url).port) };
  if (!url.startsWith("https:")) return connect(to).setNoDelay(true);
  const socket = connectTls({ ...to, ca: testCertificate().ca }).setNoDelay(true);
  // Tests need a client that really stops reading.
  if ("Deno" in globalThis) socket.once("secureConnect", () => pauseTcpToo(socket));
  return socket;
}

/** `fetch`, which trusts the test certificate. */
export function fetchFrom(url: string, init?: RequestInit): Promise<Response> {
  return url.startsWith("https:")
    ? trusting(testCertificate().ca).fetch(url, init)
    : fetch(url, init);
}
