import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import {
  type ConfigSources,
  parseSecrets,
  resolveServeConfig,
  type ServeConfig,
} from "../../../src/config/config.ts";
import {
  environmentName,
  flagName,
  SERVE_OPTION_KEYS,
} from "../../../src/config/config-options.ts";
import { VERSION } from "../../../src/config/node-config.ts";

function resolve(sources: Partial<ConfigSources>): ServeConfig {
  return resolveServeConfig({ flags: {}, environment: {}, file: null, ...sources });
}

function file(content: unknown): ConfigSources["file"] {
  return { path: "gyre.json", text: JSON.stringify(content) };
}

describe("configuration of serve", () => {
  test("flags win over the environment, the environment over the file, the file over the default", () => {
    const flags = { region: "from-flag" };
    const environment = { GYRE_REGION: "from-env", GYRE_ZONE: "z-env" };
    const inFile = file({ region: "from-file", zone: "z-file", copies: 5 });
    const { node } = resolve({ flags, environment, file: inFile });
    expect([node.region, node.zone, node.copies, node.partitions]).toEqual([
      "from-flag",
      "z-env",
      5,
      1024,
    ]);
  });

  test("an empty environment variable is one that is not set", () => {
    expect(resolve({ environment: { GYRE_REGION: "" } }).node.region).toBe("local");
  });

  test("the defaults make a node that only this machine can reach", () => {
    const config = resolve({});
    expect(config.listen).toEqual({ host: "127.0.0.1", port: 7070 });
    expect(config.node.url).toBe("http://127.0.0.1:7070");
    expect(config.node.peerUrl).toBe("http://127.0.0.1:7071");
    expect(config.node.join).toEqual([]);
    expect(config.node.durability).toBe("power");
  });

  test("a refused value is named with its flag, where it came from and what is wanted", () => {
    expect(() => resolve({ flags: { copies: "many" } })).toThrow(
      'Cannot use --copies "many", want a whole number from 1 to 16',
    );
    expect(() => resolve({ environment: { GYRE_PARTITIONS: "1000" } })).toThrow(
      'Cannot use --partitions "1000" (from GYRE_PARTITIONS), want a power of two from 16 to 16384',
    );
    expect(() => resolve({ file: file({ peerListen: 7071 }) })).toThrow(
      'Cannot use --peer-listen 7071 (from "peerListen" in gyre.json), want HOST:PORT',
    );
  });

  test("peers beyond loopback use TLS unless --peer-tls off says otherwise", () => {
    const tlsOf = (flags: ConfigSources["flags"]) =>
      resolve({ flags: { clusterSecretFile: "s", ...flags } }).peerTls;
    const remote = { peerListen: "10.0.0.1:7071" };
    const lenient = { isAuto: true, allowsPlain: true } as const;
    for (const flags of [
      remote,
      { peerListen: "0.0.0.0:7071", advertisePeer: "http://127.0.0.1:7071" },
      { peerListen: "127.0.0.1:7071", advertisePeer: "http://tunnel.example:7071" },
      { peerListen: "127.0.0.1:7071", join: "http://10.0.0.2:7071" },
    ]) {
      expect(tlsOf(flags)).toEqual({ ...lenient, isDefault: true });
    }
    expect(tlsOf({})).toBeNull();
    expect(tlsOf({ peerListen: "[::1]:7071", join: "http://localhost:7073" })).toBeNull();
    expect(tlsOf({ ...remote, peerTls: "off" })).toBeNull();
    expect(tlsOf({ ...remote, peerTls: "auto" })).toEqual({ isAuto: true, allowsPlain: false });
    expect(tlsOf({ ...remote, peerAllowPlain: true })).toEqual(lenient);
    for (const other of [{ peerAllowPlain: true }, { peerCa: "a" }])
      expect(() => tlsOf({ peerTls: "off", ...other })).toThrow("Cannot use --peer-tls off with");
  });

  test("--peer-tls auto stands alone or beside all three files", () => {
    const tlsOf = (flags: ConfigSources["flags"]) => resolve({ flags }).peerTls;
    const files = { peerCert: "c", peerKey: "k", peerCa: "a" };
    expect(tlsOf({ peerTls: "auto", peerAllowPlain: true })).toEqual({
      isAuto: true,
      allowsPlain: true,
    });
    expect(tlsOf({ peerTls: "auto", ...files })).toMatchObject({ isAuto: true, caFile: "a" });
    expect(tlsOf(files)).toMatchObject({ isAuto: false, caFile: "a" });
    expect(() => tlsOf({ peerTls: "on" })).toThrow('Cannot use --peer-tls "on", want auto or off');
    expect(() => tlsOf({ peerTls: "auto", peerCa: "a" })).toThrow("--peer-ca without --peer-cert");
    expect(() => tlsOf({ peerAllowPlain: true })).toThrow("without --peer-tls auto");
  });

  test("an unknown key in the file is refused", () => {
    expect(() => resolve({ file: file({ regoin: "eu" }) })).toThrow('Unknown key "regoin"');
    expect(() => resolve({ file: file([]) })).toThrow("want one JSON object");
    expect(() => resolve({ file: { path: "gyre.json", text: "{" } })).toThrow("as JSON");
  });

  test.each([
    ["1048576", 1_048_576],
    ["64MiB", 67_108_864],
    ["2GiB", 2_147_483_648],
  ])("a cache of %s is %d bytes", (given, bytes) => {
    expect(resolve({ flags: { cacheBytes: given } }).node.cacheBytes).toBe(bytes);
  });

  test.each(["64mb", "-1", "1.5GiB", "", "0", "64 MiB"])("a cache of %j is refused", (given) => {
    expect(() => resolve({ flags: { cacheBytes: given } })).toThrow("--cache-bytes");
  });

  test.each([
    ["https://gyre.example", false],
    ["http://10.0.0.1:7070", false],
    ["http://localhost.example", false],
    ["http://127.0.0.1:8080/gyre", true],
    ["http://[::1]:7070", true],
    ["http://gyre.localhost", true],
  ])("a listener on loopback that advertises %s is only local: %j", (advertise, loopbackOnly) => {
    expect(resolve({ flags: { advertise } }).node).toMatchObject({ open: false, loopbackOnly });
  });

  test("a client listener beyond loopback takes tokens only, unless the operator accepts anonymous clients", () => {
    const flags = { listen: "0.0.0.0:7070", advertise: "http://10.0.0.1:7070" };
    expect(resolve({ flags }).node).toMatchObject({ open: false, loopbackOnly: false });
    const { node } = resolve({ flags: { ...flags, insecureAllowAnonymous: true } });
    expect(node).toMatchObject({ open: true, loopbackOnly: false });
    expect(resolve({}).node).toMatchObject({ open: false, loopbackOnly: true });
  });

  test("a peer listener beyond loopback, and joining, need a shared secret", () => {
    const peerListen = "10.0.0.1:7071";
    expect(() => resolve({ flags: { peerListen } })).toThrow("--cluster-secret-file");
    expect(() => resolve({ flags: { join: "http://10.0.0.2:7071" } })).toThrow(
      "--cluster-secret-file",
    );
    const flags = { peerListen, join: "http://10.0.0.2:7071", clusterSecretFile: "/run/secret" };
    expect(resolve({ flags }).node.join).toEqual(["http://10.0.0.2:7071"]);
  });

  test("--founders has one spelling for each address, and sets the default of --bootstrap-expect", () => {
    const environment = {
      GYRE_FOUNDERS: "http://Gyre-0.nodes:7071/, http://[FD00:0::01]:7071,http://c:80",
      GYRE_CLUSTER_SECRET_FILE: "s",
    };
    const { node } = resolve({ environment });
    expect(node.founders).toEqual([
      "http://gyre-0.nodes:7071",
      "http://[fd00::1]:7071",
      "http://c",
    ]);
    expect([node.bootstrapExpect, resolve({}).node.bootstrapExpect]).toEqual([3, 1]);
    expect(resolve({ environment, flags: { bootstrapExpect: "1" } }).node.bootstrapExpect).toBe(1);
    expect(resolve({ environment, flags: { replace: "gyre-0" } }).node.replace).toBe("gyre-0");
  });

  test("--founders needs a secret, and 1 to 32 different addresses that peers accept", () => {
    expect(() => resolve({ flags: { founders: "http://a:7071" } })).toThrow(
      "--founders without --cluster-secret-file",
    );
    const many = Array.from({ length: 33 }, (_, index) => `http://n${index}:7071`);
    const long = `http://${"a.".repeat(130)}a:7071`;
    for (const founders of [[], "", "10.0.0.1", "http://a:7071,http://A:7071/", many, long]) {
      expect(() => resolve({ flags: { founders, clusterSecretFile: "s" } })).toThrow(
        "want 1 to 32 different peer addresses",
      );
    }
  });

  test("a node joins automatically unless a flag, the environment or the file says otherwise", () => {
    const sources = [
      {},
      { flags: { autoJoin: "false" } },
      { environment: { GYRE_AUTO_JOIN: "0" } },
      { file: file({ autoJoin: false }) },
    ];
    expect(sources.map((one) => resolve(one).node.autoJoin)).toEqual([true, false, false, false]);
  });

  test("a node waits for its co-owners only if a flag, the environment or the file says so", () => {
    const sources = [
      {},
      { flags: { waitForCoOwners: true } },
      { environment: { GYRE_WAIT_FOR_CO_OWNERS: "true" } },
      { file: file({ waitForCoOwners: true }) },
    ];
    const values = sources.map((one) => resolve(one).node.waitForCoOwners);
    expect(values).toEqual([false, true, true, true]);
  });

  test("--replace names one node, and is for a storage node that joins", () => {
    const flags = { replace: "http://[::1]:7071", join: "http://a:7071", clusterSecretFile: "s" };
    expect(resolve({ flags }).node.replace).toBe(flags.replace);
    const using = (other: ConfigSources["flags"]) => () =>
      resolve({ flags: { ...flags, ...other } });
    expect(using({ join: undefined })).toThrow("--replace without --join");
    expect(using({ role: "gateway" })).toThrow("a gateway holds no shards");
    for (const replace of ["", "a,b"]) expect(using({ replace })).toThrow("of one member");
  });

  test("a wildcard address is not advertised", () => {
    const flags = { peerListen: "[::]:7071", clusterSecretFile: "s" };
    expect(() => resolve({ flags })).toThrow("--advertise-peer");
  });

  test("only a node that other machines can reach listens before it creates a cluster", () => {
    const listens = (peerListen: string) =>
      resolve({ flags: { peerListen, clusterSecretFile: "s" } }).node.listensBeforeCreating;
    expect([listens("10.0.0.1:7071"), listens("127.0.0.1:7071")]).toEqual([true, undefined]);
  });

  test("a network address is not advertised while --peer-listen is at its loopback default", () => {
    const environment = { GYRE_ADVERTISE_PEER: "http://10.0.0.1:7071" };
    expect(() => resolve({ environment })).toThrow("--peer-listen");
    // An explicit loopback address may be the end of a tunnel.
    const flags = { peerListen: "127.0.0.1:7071" };
    expect(resolve({ flags, environment }).node.peerUrl).toBe("http://10.0.0.1:7071");
    for (const advertisePeer of ["http://localhost:9000", "http://[::1]:9000"])
      expect(resolve({ flags: { advertisePeer } }).node.peerUrl).toBe(advertisePeer);
  });

  test("no two listeners have one address", () => {
    const healthListen = "127.0.0.1:7071";
    expect(() => resolve({ flags: { healthListen } })).toThrow(
      "Cannot use port 7071 for both --peer-listen and --health-listen, want two different ports",
    );
    expect(() => resolve({ flags: { peerListen: "127.0.0.1:7070" } })).toThrow(
      "for both --listen and --peer-listen",
    );
    expect(resolve({ flags: { healthListen: "0.0.0.0:7072" } }).healthListen?.port).toBe(7072);
    expect(resolve({}).healthListen).toBeNull();
  });

  test("loopback addresses are distinguished from look-alikes", () => {
    const isLocal = (listen: string) => resolve({ flags: { listen } }).node.loopbackOnly;
    expect([isLocal("[::1]:7070"), isLocal("127.0.0.1.example.org:7070")]).toEqual([true, false]);
  });

  test.each(["ftp://a:1", "http://a/path", "http://u:p@a", "10.0.0.1:7071", "http://a:7071,,"])(
    "%s is no address to join",
    (join) => {
      expect(() => resolve({ flags: { join, clusterSecretFile: "s" } })).toThrow(
        "Cannot use --join",
      );
    },
  );

  test("one port cannot serve clients and peers", () => {
    expect(() => resolve({ flags: { listen: "127.0.0.1:7071" } })).toThrow("two different ports");
  });
});

describe("cluster secret file", () => {
  const good = "ab".repeat(32);

  test("holds one secret a line, the first signs", () => {
    const secrets = parseSecrets("f", `${good}\n\n${"CD".repeat(40)}\n`);
    expect(secrets.map((secret) => [secret.length, secret[0]])).toEqual([
      [32, 0xab],
      [40, 0xcd],
    ]);
  });

  test("a short or odd secret is refused without being shown", () => {
    for (const bad of ["ab".repeat(31), `${good}a`, "x".repeat(64)]) {
      expect(() => parseSecrets("f", `${good}\n${bad}\n`)).toThrow("line 2");
      expect(messageOf(() => parseSecrets("f", bad))).not.toContain(bad);
    }
    expect(() => parseSecrets("f", "\n")).toThrow("empty");
  });
});

describe("documentation", () => {
  test("docs/reference/configuration.md has a row for each option with its three names", () => {
    const document = readFileSync(
      new URL("../../../docs/reference/configuration.md", import.meta.url),
      "utf8",
    );
    for (const key of SERVE_OPTION_KEYS) {
      const row = document
        .split("\n")
        .find((line) => line.startsWith(`| \`--${flagName(key)}\` |`));
      expect(row).toContain(`\`${environmentName(key)}\``);
      expect(row).toContain(`\`${key}\``);
    }
  });

  test("the version of the program is that of the package", () => {
    const text = readFileSync(new URL("../../../package.json", import.meta.url), "utf8");
    expect((JSON.parse(text) as { version: string }).version).toBe(VERSION);
  });
});

function messageOf(act: () => unknown): string {
  try {
    act();
  } catch (error) {
    return String(error);
  }
  throw new Error("It did not throw");
}
