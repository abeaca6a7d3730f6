import { expect, test } from "bun:test";
import { type ConfigSources, resolveServeConfig } from "../../../src/config/config.ts";

type Flags = ConfigSources["flags"];

const resolve = (flags: Flags) => resolveServeConfig({ flags, environment: {}, file: null });
const member = (memberIndex: number, flags: Flags = {}) =>
  resolve({ cores: 4, machine: "db1", memberChannel: "/run/c", memberIndex, ...flags });

test("without --cores there is neither a supervisor nor a member", () => {
  expect(resolve({})).toMatchObject({ cores: null, member: null });
  expect(resolve({ cores: "all" })).toMatchObject({ cores: "all", member: null });
});

test("a member shares the client address, and has its own directory, ports and share of the weight", () => {
  const flags = { data: "/d", backups: "/b", weight: 2, httpsCert: "c", httpsKey: "k" };
  expect(member(2, { ...flags, advertise: "https://kv.example/gyre" })).toMatchObject({
    cores: null,
    dataDirectory: "/d/members/2",
    backupDirectory: "/b/members/2",
    listen: { port: 7070 },
    https: { listen: { port: 7443 } },
    peerListen: { port: 7271 },
    member: { root: "/d", count: 4, ownListen: { port: 7370 }, ownHttpsListen: { port: 7743 } },
    node: {
      machine: "db1",
      stripe: 2,
      cores: 4,
      weight: 0.5,
      url: "https://kv.example/gyre",
      ownUrl: "https://kv.example:743/gyre",
      peerUrl: "http://127.0.0.1:7271",
    },
  });
  expect(member(0, flags)).toMatchObject({ dataDirectory: "/d", peerListen: { port: 7071 } });
});

test("only member 0 may create a cluster or replace a node", () => {
  const founders = ["http://127.0.0.1:7071", "http://127.0.0.2:7071"];
  const flags = { founders, replace: "dead", clusterSecretFile: "s" };
  expect(member(0, flags).node).toMatchObject({ founders, replace: "dead", join: [] });
  const { node } = member(1, flags);
  expect([node.join, node.founders, node.replace]).toEqual([founders, undefined, undefined]);
  expect(member(1).node.join).toEqual(["http://127.0.0.1:7071"]);
});

test.each<[Flags, string]>([
  [{ cores: 0 }, "want a whole number from 1 to 64, or all"],
  [{ cores: 2, memberPortStep: 1 }, "would both be port 7071"],
  [{ cores: 2, healthListen: "0.0.0.0:7270" }, "--health-listen and --listen of member 1"],
  [{ cores: 2, listen: "127.0.0.1:65400" }, "would be port 65600"],
  [{ cores: 2, advertise: "http://a:65400" }, "would become port 65600"],
  [{ cores: 16, weight: 0.01 }, "Cannot divide --weight"],
  [{ memberIndex: 1 }, "Cannot use --member-index without"],
])("%j is refused", (flags, message) => {
  expect(() => resolve(flags)).toThrow(message);
});
