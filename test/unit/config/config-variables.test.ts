import { expect, test } from "bun:test";
import { type ConfigSources, resolveServeConfig } from "../../../src/config/config.ts";
import { optionsAsVariables } from "../../../src/config/config-variables.ts";

test("the variables for a member mean what the flags, the environment and the file did", () => {
  const options = {
    zone: "file",
    region: "file",
    machine: "file",
    weight: 1.5,
    cacheBytes: 2 ** 30,
    autoJoin: false,
    corsOrigin: ["https://a.example", "https://b.example"],
  };
  const sources: ConfigSources = {
    flags: { zone: "flag", waitForCoOwners: true },
    environment: { GYRE_ZONE: "variable", GYRE_REGION: "variable", GYRE_MACHINE: "" },
    file: { path: "gyre.json", text: JSON.stringify(options) },
  };
  const environment = { ...sources.environment, ...optionsAsVariables(sources) };
  expect(resolveServeConfig({ flags: {}, environment, file: null })).toEqual(
    resolveServeConfig(sources),
  );
});
