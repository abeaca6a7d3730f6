import { describe, expect, test } from "bun:test";
import { resolveServeConfig } from "../../../src/config/config.ts";
import {
  closestName,
  findUnknownVariables,
  isOfKubernetes,
} from "../../../src/config/config-names.ts";
import { environmentName, SERVE_OPTION_KEYS } from "../../../src/config/config-options.ts";

/** The variables that a pod gets for Services named gyre, gyre-peers and gyre-data. */
const SERVICE = (name: string): Record<string, string> => ({
  [`${name}_SERVICE_HOST`]: "10.0.0.1",
  [`${name}_SERVICE_PORT`]: "7070",
  [`${name}_SERVICE_PORT_CLIENTS_HTTP`]: "7070",
  [`${name}_PORT`]: "tcp://10.0.0.1:7070",
  [`${name}_PORT_7070_TCP`]: "tcp://10.0.0.1:7070",
  [`${name}_PORT_7070_TCP_PROTO`]: "tcp",
  [`${name}_PORT_7070_TCP_PORT`]: "7070",
  [`${name}_PORT_7070_TCP_ADDR`]: "10.0.0.1",
});
const KUBERNETES = {
  ...SERVICE("GYRE"),
  ...SERVICE("GYRE_PEERS"),
  ...SERVICE("GYRE_DATA"),
  ...SERVICE("GYRE_PEER_LISTEN"),
};

describe("environment variables", () => {
  test("that are unknown are reported with a suggestion", () => {
    const environment = {
      PATH: "/bin",
      GYRE_REGOIN: "eu",
      GYRE_DATA_DIR: "/data",
      GYRE_LISTEN_PEER: "x",
      GYRE_SECRET_FILE: "x",
      gyre_zone: "a",
      GYRE_PORT: "7070",
      GYRE_COLOUR: "red",
      GYRE_EMPTY: "",
    };
    expect(findUnknownVariables(environment)).toEqual([
      { name: "GYRE_COLOUR", meant: undefined },
      { name: "GYRE_DATA_DIR", meant: "GYRE_DATA" },
      { name: "GYRE_LISTEN_PEER", meant: "GYRE_PEER_LISTEN" },
      { name: "GYRE_PORT", meant: "GYRE_LISTEN" },
      { name: "GYRE_REGOIN", meant: "GYRE_REGION" },
      { name: "GYRE_SECRET_FILE", meant: "GYRE_CLUSTER_SECRET_FILE" },
      { name: "gyre_zone", meant: "GYRE_ZONE" },
    ]);
  });

  test.each([
    ["GYRE_DATA_DIR", "GYRE_DATA"],
    ["GYRE_REGOIN", "GYRE_REGION"],
    ["GYRE_PEERS", "GYRE_JOIN"],
    ["GYRE_SECRET", "GYRE_CLUSTER_SECRET_FILE"],
  ])("such as %s stop the start, instead of leaving %s at its default", (name, meant) => {
    const start = () => resolveServeConfig({ flags: {}, environment: { [name]: "x" }, file: null });
    expect(start).toThrow(`Unknown variable ${name}. Did you mean ${meant}?`);
  });

  test("that are unknown only cause a warning if no option is missing because of them", () => {
    const environment = {
      GYRE_COLOUR: "red",
      GYRE_DATA: "/data",
      GYRE_DATA_DIR: "/mnt/data",
      GYRE_PORT: "7070",
      GYRE_URLS: "http://a",
    };
    const { warnings } = resolveServeConfig({ flags: {}, environment, file: null });
    expect(warnings.map(({ fields }) => fields["name"])).toEqual([
      "GYRE_COLOUR",
      "GYRE_DATA_DIR",
      "GYRE_PORT",
      "GYRE_URLS",
    ]);
  });

  test("of Kubernetes and of other commands cause no warning and change no option", () => {
    const environment = {
      ...KUBERNETES,
      GYRE_URL: "http://a",
      GYRE_NAMESPACE: "n",
      GYRE_TOKEN: "t",
    };
    const file = null;
    expect(resolveServeConfig({ flags: {}, environment, file })).toEqual(
      resolveServeConfig({ flags: {}, environment: {}, file }),
    );
  });

  // An option named `port` would be GYRE_PORT, which a Service named gyre sets to tcp://10.0.0.1:7070 in every pod.
  test("of Kubernetes collide with no option", () => {
    for (const key of SERVE_OPTION_KEYS)
      expect([key, isOfKubernetes(environmentName(key), "tcp://10.0.0.1:7070")]).toEqual([
        key,
        false,
      ]);
  });
});

test("an unknown key in the configuration file is refused with a suggestion", () => {
  const resolve = (key: string) => () =>
    resolveServeConfig({
      flags: {},
      environment: {},
      file: { path: "f", text: `{"${key}": "x"}` },
    });
  expect(resolve("regoin")).toThrow(
    'Unknown key "regoin" in the configuration file f, did you mean "region"?',
  );
  expect(resolve("peer-listen")).toThrow('did you mean "peerListen"?');
  expect(resolve("GYRE_DATA")).toThrow('did you mean "data"?');
  expect(resolve("colour")).toThrow("configuration file f, want some of: data, ");
});

test("the closest name allows a swap, a missing letter and another order of words, and no more", () => {
  const names = ["region", "zone", "cacheBytes"];
  const given = ["reigon", "regio", "bytesCache", "cache_byte", "ozne", "size", "on", ""];
  expect(given.map((name) => closestName(name, names))).toEqual([
    ...["region", "region", "cacheBytes", "cacheBytes", "zone"],
    ...[undefined, undefined, undefined],
  ]);
});
