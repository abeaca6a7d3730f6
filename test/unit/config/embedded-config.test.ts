import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { EMBEDDED_KEYS, resolveEmbeddedConfig } from "../../../src/config/embedded-config.ts";

test("the types of an embedded node list exactly its options", () => {
  const types = new URL("../../../runtimes/embedded/options.ts", import.meta.url);
  const [options = ""] = readFileSync(types, "utf8").split("interface NodeLogger");
  const typed = [...options.matchAll(/^ {2}readonly (\w+)\?:/gm)].map((match) => match[1] ?? "");
  expect(typed.sort()).toEqual([...EMBEDDED_KEYS, "logger", "open"].sort());
});

test("an embedded node has no client listener unless it is given one", () => {
  // The default of `listen` must not be in the way either.
  const quiet = resolveEmbeddedConfig({ peerListen: "127.0.0.1:7070" }, []);
  expect([quiet.listen, quiet.node.url]).toEqual([null, ""]);
  const mounted = resolveEmbeddedConfig({ advertise: "https://app.example/kv/" }, []);
  expect([mounted.listen, mounted.node.url]).toEqual([null, "https://app.example/kv"]);
  const { listen, node } = resolveEmbeddedConfig({ listen: "127.0.0.1:7080" }, []);
  expect([listen?.port, node.url]).toEqual([7080, "http://127.0.0.1:7080"]);
});

test("an embedded node accepts anonymous requests only if it is open", () => {
  const nodeOf = (options: object) => resolveEmbeddedConfig({ ...options }, []).node;
  expect(nodeOf({ listen: "127.0.0.1:7080" })).toMatchObject({ open: false, loopbackOnly: false });
  expect(nodeOf({ open: true })).toMatchObject({ open: true, loopbackOnly: false });
  expect(() => nodeOf({ open: "yes" })).toThrow('Cannot use open "yes", want true or false');
});
