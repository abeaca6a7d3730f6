import { expect, test } from "bun:test";
import { type ConfigSources, resolveServeConfig } from "../../../src/config/config.ts";

const FILES = { httpsCert: "cert.pem", httpsKey: "key.pem" };
const PEERS = { peerListen: "10.0.0.1:7071", clusterSecretFile: "secret" };

const resolve = (flags: ConfigSources["flags"]) =>
  resolveServeConfig({ flags, environment: {}, file: null });

test("a certificate adds a listener on all interfaces, and leaves --listen on loopback", () => {
  expect(resolve({}).https).toBeNull();
  expect(resolve(FILES)).toMatchObject({
    https: { listen: { host: "0.0.0.0", port: 7443 }, choosesUrl: true },
    listen: { host: "127.0.0.1", port: 7070 },
    node: { checksHost: true },
  });
});

test.each([
  [PEERS, "https://10.0.0.1:7443"],
  [{ ...PEERS, advertisePeer: "http://[fd00::1]:7071" }, "https://[fd00::1]:7443"],
  [{ ...PEERS, httpsListen: "10.1.1.1:8443" }, "https://10.1.1.1:8443"],
  [{ ...PEERS, listen: "0.0.0.0:7070" }, "https://10.0.0.1:7443"],
  [{ ...PEERS, advertise: "https://kv.example" }, "https://kv.example"],
])("with %j the node advertises %s", (flags, url) => {
  const { node, https } = resolve({ ...FILES, ...flags });
  expect([node.url, https?.choosesUrl]).toEqual([url, !("advertise" in flags)]);
  // A proxy in front of --listen must keep working when the node gets a certificate.
  expect("checksHost" in node).toBe(!("advertise" in flags));
});

test.each([
  [{ httpsCert: "cert.pem" }, "--https-cert without --https-key"],
  [{ httpsKey: "key.pem" }, "--https-key without --https-cert"],
  [{ httpsListen: "127.0.0.1:7443" }, "--https-listen without --https-cert and --https-key"],
  [{ ...FILES, httpsListen: "127.0.0.1:7070" }, "both --listen and --https-listen"],
])("%j is refused", (flags, message) => {
  expect(() => resolve(flags)).toThrow(message);
});
