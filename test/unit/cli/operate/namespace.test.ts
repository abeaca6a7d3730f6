import { beforeEach, describe, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

async function settingsOf(name: string): Promise<unknown> {
  return await (await world.call("GET", `/v1/namespaces/${name}`)).json();
}

function names(): readonly string[] {
  return world.layout?.namespaces.map((each) => each.name) ?? [];
}

function rule(delimiter: string, depth: string): string[] {
  return ["--partition-key-delimiter", delimiter, "--partition-key-depth", depth];
}

describe("gyre namespace", () => {
  test("alone shows its commands, and help knows both levels", async () => {
    expect(await platform.run("namespace")).toBe(2);
    expect(platform.outText()).toMatch(/^ {2}create {11}Create a namespace$/m);
    expect(await platform.run("namespace", "--help")).toBe(0);
    expect(await platform.run("help", "namespace", "create")).toBe(0);
    expect(platform.outText()).toContain("USAGE  gyre namespace create NAME [options]");
  });

  test.each([
    [["namespace", "lst"], "Did you mean `gyre namespace list`?"],
    [
      ["namespace", "rename"],
      'Unknown command "namespace rename", want list, show, create, set, delete',
    ],
    [["namespace", "--json", "list"], "Unknown flag --json: the command comes first"],
    [["namespace", "create"], "Missing NAME"],
    [["namespace", "create", "Shop"], 'Cannot use the name "Shop"'],
    [["namespace", "create", ".."], 'Cannot use the name ".."'],
    [["namespace", "delete", "", "--yes"], "an empty NAME"],
    [["namespace", "create", "a", "--policy", "n=x"], "want a number of copies such as n=3"],
    [["namespace", "create", "a", "--policy", "eu=1,eu=2"], "or copies by region"],
    [["namespace", "create", "a", "--partition-key-delimiter", ":"], "Give both"],
    [["namespace", "create", "a", "--partition-key-depth", "2"], "Give both"],
    [["namespace", "create", "a", ...rule("::", "2")], "want one ASCII punctuation mark"],
    [["namespace", "create", "a", ...rule("x", "2")], "want one ASCII punctuation mark"],
    [["namespace", "create", "a", ...rule(":", "0")], "want 1 to 7"],
    [["namespace", "create", "a", ...rule(":", "8")], "want 1 to 7"],
    [["namespace", "create", "a", ...rule(":", "1.5")], "want 1 to 7"],
    [["namespace", "set", "default"], "Nothing to change"],
    [["namespace", "set", "default", "--strict", "yes"], "want true, false"],
    [["namespace", "set", "default", "--max-age-seconds", "1h"], "want a number or none"],
  ])("%j is a usage error that says what is wrong", async (argv, message) => {
    expect(await platform.run(...argv)).toBe(2);
    expect(platform.errText()).toContain(message);
    expect(names()).toEqual(["default"]);
  });

  test("create takes every setting that the API has", async () => {
    const flags = {
      kind: "plain",
      policy: "eu=3",
      conflict: "siblings",
      consistency: "each-quorum",
      "default-ttl-seconds": "60.5",
      "value-bytes-max": "1.5KiB",
      "max-age-seconds": "5",
      strict: "true",
      "bytes-max": "2KiB",
      "requests-per-second-per-node": "50",
      protected: "true",
      "audit-writes": "true",
    };
    const argv = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, value]);
    expect(await platform.run("namespace", "create", "shop", ...argv)).toBe(0);
    expect(platform.errText()).toBe("created the namespace shop\n");
    const { name, id, placement, ...settings } = (await settingsOf("shop")) as Record<
      string,
      unknown
    >;
    expect([name, typeof id, placement]).toEqual(["shop", "number", { regions: { eu: 3 } }]);
    expect(settings).toEqual({
      kind: "plain",
      policy: "eu-only",
      conflict: "siblings",
      consistency: "each-quorum",
      defaultTtlSeconds: 60.5,
      valueBytesMax: 1536,
      maxAgeSeconds: 5,
      strict: true,
      bytesMax: 2048,
      requestsPerSecondPerNode: 50,
      protected: true,
      auditWrites: true,
    });
    // Fails if the API gains a setting that has no flag here.
    expect(Object.keys(settings).length).toBe(Object.keys(flags).length);
  });

  test("create leaves an existing namespace unchanged", async () => {
    await platform.run("namespace", "create", "shop", "--strict", "true");
    expect(await platform.run("namespace", "create", "shop", "--strict", "false")).toBe(1);
    expect(platform.errText()).toContain("gyre namespace set shop");
    const again = ["namespace", "create", "shop", "--if-missing", "--json"];
    expect(await platform.run(...again, "--strict", "false")).toBe(1);
    expect(platform.errText()).toContain("strict: true instead of false");
    expect(await platform.run(...again, "--policy", "eu=1")).toBe(1);
    expect(platform.errText()).toContain("policy_fixed");
    expect(await platform.run(...again, "--strict", "true", "--bytes-max", "1GiB")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ name: "shop", strict: true });
  });

  test("set changes what it names, and creates nothing", async () => {
    await platform.run("namespace", "create", "shop", "--max-age-seconds", "5");
    expect(await platform.run("namespace", "set", "shop", "--max-age-seconds", "none")).toBe(0);
    expect(await platform.run("namespace", "set", "shop", "--strict", "true")).toBe(0);
    expect(await settingsOf("shop")).toMatchObject({ maxAgeSeconds: null, strict: true });
    expect(await platform.run("namespace", "set", "shpo", "--strict", "true")).toBe(1);
    expect(platform.errText()).toContain('There is no namespace "shpo"');
    expect(names()).toEqual(["default", "shop"]);
  });

  test("set says why a policy cannot change", async () => {
    expect(await platform.run("namespace", "set", "default", "--policy", "eu-only")).toBe(1);
    expect(platform.errText()).toContain("gyre cluster copies COPIES --policy default");
  });

  test("create takes a kind, and --if-missing does not accept a namespace of another", async () => {
    const create = (...flags: string[]) => platform.run("namespace", "create", "hits", ...flags);
    const counters = ["--kind", "counters", "--window-seconds", "60"];
    expect([await create(...counters), await create(...counters, "--if-missing")]).toEqual([0, 0]);
    expect(await create("--kind", "atomic", "--if-missing")).toBe(1);
    expect(platform.errText()).toContain("its kind is fixed: counters (60 s)");
  });

  test.each([":", "-", "="])(
    "create takes the delimiter %s for partition keys",
    async (delimiter) => {
      expect(await platform.run("namespace", "create", "users", ...rule(delimiter, "7"))).toBe(0);
      expect(await settingsOf("users")).toMatchObject({ partitionKey: { delimiter, depth: 7 } });
    },
  );

  test("--if-missing and set do not accept another rule for partition keys", async () => {
    const ensure = (name: string, ...flags: string[]) =>
      platform.run("namespace", "create", name, "--if-missing", ...flags);
    for (const flags of [rule(":", "2"), rule(":", "2"), []])
      expect(await ensure("users", ...flags)).toBe(0);
    expect(await ensure("users", ...rule(":", "1"))).toBe(1);
    expect(await ensure("users", ...rule("/", "2"))).toBe(1);
    expect(platform.errText()).toContain('its partition key is fixed: delimiter ":", depth 2');
    expect(await ensure("default", ...rule(":", "2"))).toBe(1);
    expect(await platform.run("namespace", "set", "users", ...rule(":", "1"))).toBe(1);
    expect(platform.errText()).toContain("partition_key_fixed");
  });

  test("list --wide and show have the rule for partition keys", async () => {
    await platform.run("namespace", "create", "users", ...rule(":", "2"));
    expect(await platform.run("namespace", "list", "--wide")).toBe(0);
    expect(await platform.run("namespace", "show", "users")).toBe(0);
    expect(platform.outText()).toMatch(/^users .* delimiter ":", depth 2 +majority/m);
    expect(platform.outText()).toMatch(/^PARTITION KEY +delimiter ":", depth 2$/m);
    expect(await platform.run("namespace", "show", "absent")).toBe(1);
  });

  describe("--transactions", () => {
    const ENABLE = ["--transactions", "true"];

    test("is accepted with or without --yes, and never asks", async () => {
      platform.stdinIsTerminal = true;
      expect(await platform.run("namespace", "create", "a", "--kind", "atomic", ...ENABLE)).toBe(0);
      await platform.run("namespace", "create", "b", "--kind", "atomic");
      expect(await platform.run("namespace", "set", "b", ...ENABLE, "--yes")).toBe(0);
      expect(platform.errText()).not.toContain("warning");
      for (const name of ["a", "b"])
        expect(await settingsOf(name)).toMatchObject({ transactions: true });
    });

    test("cannot be switched off, and needs an atomic namespace and upgraded members", async () => {
      const codeOf = async (name: string, body: object) => {
        const response = await world.call("PUT", `/v1/namespaces/${name}`, {
          body: JSON.stringify(body),
        });
        return ((await response.json()) as { code?: string }).code;
      };
      expect(await codeOf("a", { kind: "atomic", transactions: true })).toBeUndefined();
      expect(await codeOf("a", { transactions: false })).toBe("transactions_fixed");
      expect(await codeOf("a", { kind: "atomic", protected: true })).toBeUndefined();
      expect(await settingsOf("a")).toMatchObject({ transactions: true });
      for (const name of ["default", "new"])
        expect(await codeOf(name, { transactions: true })).toBe("bad_request");
      expect(await codeOf("b", { kind: "atomic", transactions: false })).toBeUndefined();
      world.tooOld = "Upgrade these";
      expect(await codeOf("b", { transactions: true, defaultTtlSeconds: 5 })).toBe(
        "members_too_old",
      );
      expect(await settingsOf("b")).toMatchObject({ defaultTtlSeconds: 0 });
    });

    test("--if-missing takes any atomic namespace", async () => {
      const create = ["namespace", "create", "a", "--kind", "atomic", "--if-missing"];
      await platform.run(...create);
      expect(await platform.run(...create, ...ENABLE)).toBe(0);
    });
  });

  test("list prints a table, or the API's response and the usage with --json", async () => {
    await platform.run("namespace", "create", "shop", "--default-ttl-seconds", "60");
    expect(await platform.run("ns", "ls", "--wide")).toBe(0);
    const [head, first, second] = platform.outText().split("\n");
    expect(head).toMatch(
      /^NAME +KEYS +SIZE +REQUESTS\/S +REFUSED\/S +KIND +POLICY +CONFLICT +CONSISTENCY +STRICT +TTL +LARGEST VALUE +MAX AGE$/,
    );
    expect(first).toMatch(
      /^default +10 +0 B +0 +0 +plain +default \(n=3\) +majority +quorum +false +none +25\.0 MiB +none$/,
    );
    expect(second).toMatch(/^shop .* 60 s /);
    const machine = createFakePlatform();
    machine.servers.set(ORIGIN, serverOf(world));
    expect(await machine.run("namespace", "list", "--json")).toBe(0);
    const response = await world.call("GET", "/v1/namespaces");
    const { namespaces } = (await response.json()) as { namespaces: object[] };
    const usage = { keys: 10, complete: true };
    expect(JSON.parse(machine.outText())).toMatchObject({
      namespaces: namespaces.map((namespace) => ({ ...namespace, usage })),
    });
  });

  test.each([
    ["no keys", [0, 0]],
    ["its 3 keys", [0, 1, 0, 2]],
    ["its 1000 keys", [1000, 0]],
    ["more than 1000 keys", [0, 1000, 1]],
    ["all its keys", new Array<number>(200).fill(0)],
  ])("delete counts past pages of dead keys: %s", async (text, sizes) => {
    await platform.run("namespace", "create", "shop");
    platform.servers.set(ORIGIN, async (request) => {
      const { pathname, searchParams } = new URL(request.url);
      if (pathname !== "/v1/keys/shop") return await serverOf(world)(request);
      const page = Number(searchParams.get("cursor"));
      const keys = Array.from({ length: sizes[page] ?? 0 }, (_, i) => ({ name: `${page}:${i}` }));
      return Response.json({ keys, complete: page === sizes.length - 1, cursor: `${page + 1}` });
    });
    await platform.run("namespace", "delete", "shop");
    expect(platform.errText()).toContain(`shop with ${text}:`);
  });

  test("delete reports how many keys would be lost, and requires --yes without a terminal", async () => {
    await platform.run("namespace", "create", "shop");
    await platform.run("put", "k", "v", "-n", "shop");
    expect(await platform.run("namespace", "delete", "shop")).toBe(2);
    expect(platform.errText()).toContain("Would delete the namespace shop with its 1 key");
    platform.stdinIsTerminal = true;
    expect(await platform.run("namespace", "delete", "shop")).toBe(1);
    expect(names()).toEqual(["default", "shop"]);
    platform.confirms = true;
    expect(await platform.run("namespace", "delete", "shop")).toBe(0);
    expect(names()).toEqual(["default"]);
    expect(await platform.run("namespace", "delete", "shop", "--yes")).toBe(1);
    expect(await platform.run("namespace", "delete", "default", "--yes")).toBe(1);
    expect(platform.errText()).toContain("Every cluster has the namespace");
  });
});
