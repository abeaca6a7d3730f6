import { beforeEach, describe, expect, test } from "bun:test";
import { parseArguments } from "../../../src/cli/kit/arguments.ts";
import { createFakePlatform, type FakePlatform, serverOf } from "../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

describe("the command line", () => {
  test("help goes to stdout with exit code 0; no arguments are a usage error", async () => {
    expect(await platform.run("--help")).toBe(0);
    expect(platform.outText()).toContain("USAGE  gyre <command>");
    expect(await platform.run()).toBe(2);
    expect(await platform.run("--version")).toBe(0);
    expect(platform.outText()).toMatch(/0\.1\.0\n$/);
  });

  test("every command has help that names its flags, without colour codes outside a terminal", async () => {
    const names = [
      "serve",
      "dev",
      "get",
      "put",
      "delete",
      "list",
      "status",
      "explain",
      "import",
      "export",
      "completions",
    ];
    for (const name of names) expect(await platform.run(name, "--help")).toBe(0);
    expect(platform.outText()).toContain("--peer-listen");
    expect(platform.outText()).not.toContain("--wan-map");
    expect(platform.outText()).not.toContain("\u001b[");
  });

  test.each([
    [["fetch"], 'Unknown command "fetch"'],
    [["constructor"], 'Unknown command "constructor"\n'],
    [["gte", "k"], 'Unknown command "gte". Did you mean `gyre get`?'],
    [["lst"], "Did you mean `gyre list`?"],
    [["comp", "zsh"], "Did you mean `gyre completions`?"],
    [["server"], "Did you mean `gyre serve`?"],
    [["--url", "u", "get", "a"], "the command comes first"],
    [["get", "a", "--jsn"], "Did you mean --json?"],
    [["get", "a", "--timeout", "5"], "Did you mean --timeout-ms?"],
    [["get", "a", "--consistency", "qorum"], "Did you mean quorum?"],
    [["put", "a", "-5"], "-- -5"],
    [["list", "user"], "--prefix user"],
    [["keys", "user*"], "--prefix user\n"],
    [["restore", "there"], "Cannot restore there: there is no such directory"],
    [["restore", "there", "--url", "u"], "Cannot restore there: there is no such directory"],
    [["put", "a", "--file", ""], "Cannot use an empty --file"],
    [["put", "a", "v", "--session", ""], "Cannot use an empty --session"],
    [["get"], "Missing KEY"],
    [["get", "a", "b"], "Too many operands"],
    [["get", "a", "--jsn"], "Unknown flag --jsn"],
    [["get", "a", "--no-json"], "Unknown flag --no-json"],
    [["get", "a", "--url"], "--url needs a value"],
    [["get", "a", "--json=yes"], "--json takes no value"],
    [["get", "a", "--url", "u", "--url", "v"], "--url is given twice"],
    [
      ["get", "a", "--consistency", "most"],
      'Cannot use --consistency "most", want one, local-quorum',
    ],
    [["get", "a", "--r", "two"], 'Cannot use --r "two"'],
    [["get", "a", "--url", "7070"], "Cannot use the endpoint"],
    [["put", "a", "v", "--ttl", "1y"], 'Cannot use --ttl "1y"'],
    [["put", "a", "v", "--metadata", "{"], "want JSON"],
    [["put", "a", "v", "--file", "f"], "at once"],
    [["put", "a", "-", "--file", "f"], "at once"],
    [["status", "-n", "other"], "-n"],
    [["delete"], "Missing KEY"],
    [["completions", "tcsh"], 'Cannot complete for "tcsh"'],
    [["serve", "--copies", "0"], "Cannot use --copies"],
    [["serve", "--config", "nowhere.json"], "Cannot find the configuration file nowhere.json"],
    [["dev", "--nodes", "0"], 'Cannot use --nodes "0"'],
    [["dev", "--only", "3"], "Cannot start node 3 alone"],
  ])("%j is a usage error that says what is wrong", async (argv, message) => {
    expect(await platform.run(...argv)).toBe(2);
    expect(platform.errText()).toContain(message);
    expect(platform.errText()).not.toContain("\u001b[");
    expect(platform.outText()).toBe("");
  });

  test("the names of other stores' commands do the same", async () => {
    expect(await platform.run("set", "k1", "v")).toBe(0);
    expect(await platform.run("put", "k2", "v")).toBe(0);
    expect(await platform.run("rm", "k1")).toBe(0);
    expect(await platform.run("ls")).toBe(0);
    expect(await platform.run("keys")).toBe(0);
    expect(platform.outText()).toBe("k2\nk2\n");
    expect(await platform.run("del", "k2")).toBe(0);
    expect(await platform.run("set", "--nonsense")).toBe(2);
    expect(platform.errText()).toContain("Try: gyre put --help");
  });

  test("help of a command shows how it is called, and fits beside its flags", async () => {
    expect(await platform.run("help", "put")).toBe(0);
    expect(platform.outText()).toContain("USAGE  gyre put KEY [VALUE] [options]\n");
    expect(platform.outText()).toMatch(/^ {2}-n, --namespace NAME {4}Namespace/m);
    expect(platform.outText()).not.toMatch(/ $/m);
  });

  test("a value that looks like a flag stays a value", async () => {
    expect(await platform.run("put", "k", "v", "--content-type", "--no-type")).toBe(0);
    expect(await platform.run("get", "k", "--json")).toBe(0);
    expect(platform.outText()).toContain('"contentType": "--no-type"');
  });

  test("operands after -- may start with dashes", async () => {
    const args = { key: { type: "positional", required: true } } as const;
    expect(parseArguments(["--", "--json"], args)).toEqual({ key: "--json" });
    expect(await platform.run("put", "--", "--key", "--value")).toBe(0);
    expect(await platform.run("get", "--", "--key")).toBe(0);
    expect(platform.outText()).toBe("--value");
  });

  test("a closed pipe on stdout is the end, not an error", async () => {
    const closed = Object.assign(new Error("write EPIPE"), { code: "EPIPE" });
    const deaf = {
      ...platform,
      stdout: { isTerminal: false, write: () => Promise.reject(closed) },
    };
    const { runCli } = await import("../../../src/cli/main.ts");
    expect(await runCli(["--help"], deaf)).toBe(0);
  });
});

describe("data commands", () => {
  test("put takes stdin byte by byte and get gives back the same bytes without a newline", async () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
    platform.stdinBytes = bytes;
    expect(await platform.run("put", "k", "-")).toBe(0);
    expect(platform.out().length).toBe(0);
    expect(await platform.run("get", "k")).toBe(0);
    expect(platform.out()).toEqual(bytes);
    expect(platform.errText()).toBe("");
  });

  test("put keeps the numbers of --metadata as they are written", async () => {
    const metadata = '{"id":106242075399214372653}';
    expect(await platform.run("put", "a", "v", "--metadata", metadata)).toBe(0);
    const stored = (await world.call("GET", "/v1/kv/default/a")).headers.get("gyre-metadata");
    expect(decodeURIComponent(stored ?? "")).toBe(metadata);
  });

  test("put --json reports size, etag, context and siblings; get --json metadata and type", async () => {
    const flags = [
      "--metadata",
      '{"a":1}',
      "--content-type",
      "text/plain",
      "--ttl",
      "60",
      "--json",
    ];
    expect(await platform.run("put", "k", "vé", ...flags)).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ key: "k", bytes: 3, siblings: 1 });
    const again = createFakePlatform();
    again.servers.set(ORIGIN, serverOf(world));
    expect(await again.run("get", "k", "--json")).toBe(0);
    expect(JSON.parse(again.outText())).toMatchObject({
      value: "vé",
      contentType: "text/plain",
      metadata: { a: 1 },
      expires: 1_767_225_660,
    });
  });

  test("--ttl takes a fraction as programs write it", async () => {
    expect(await platform.run("put", "k", "v", "--ttl", String(100 / 3))).toBe(0);
    expect(world.store.puts[0]?.content.expiresAtMs).toBeGreaterThan(0);
  });

  test("a missing key exits with 1, an unreachable cluster with 3, and both are reported on stderr", async () => {
    expect(await platform.run("get", "nothing")).toBe(1);
    expect(platform.errText()).toContain('There is no key "nothing"');
    expect(await platform.run("get", "k", "--url", "http://127.0.0.1:9")).toBe(3);
    expect(platform.errText()).toContain(
      "Cannot reach http://127.0.0.1:9: connect ECONNREFUSED 127.0.0.1:9",
    );
    expect(platform.outText()).toBe("");
  });

  test("a quorum that is not reached is 3, with code and request id", async () => {
    const acks = { primary: 1, fallback: 0, of: 3 };
    const failure = { status: "quorum-not-reached", acks, needed: 2, indeterminate: true } as const;
    for (let i = 0; i < 9; i++) world.store.failures.push(failure);
    expect(await platform.run("put", "k", "v")).toBe(3);
    expect(platform.errText()).toMatch(
      /quorum_not_reached, request \S+\)\n.* --idempotency-key cdcd/,
    );
  });

  test("a namespace that does not exist is not a missing key", async () => {
    expect(await platform.run("get", "k", "-n", "nope")).toBe(1);
    expect(platform.errText()).toContain("namespace_not_found");
  });

  test("GYRE_URL and GYRE_NAMESPACE replace the flags", async () => {
    platform.servers.set("http://10.0.0.1:1", serverOf(world));
    platform.servers.delete(ORIGIN);
    platform.environment["GYRE_URL"] = "http://10.0.0.9:1,http://10.0.0.1:1";
    expect(await platform.run("put", "k", "v")).toBe(0);
    platform.environment["GYRE_NAMESPACE"] = "nope";
    expect(await platform.run("get", "k")).toBe(1);
  });

  test.each([
    "a/../b",
    "..",
    "/lead",
    "trail/",
    "a//b",
    "back\\slash",
    "per%cent",
    "plus+plus",
    "ü/日本",
    "q?a=b#c",
    " ",
  ])("the key %j reaches the store unchanged", async (key) => {
    expect(await platform.run("put", "--", key, "v")).toBe(0);
    expect(await platform.run("list", "--json")).toBe(0);
    expect(JSON.parse(platform.outText())).toMatchObject({ name: key });
  });

  test("--session takes a new file of any name", async () => {
    for (const name of ["s$x", "~s", '"s"']) {
      expect(await platform.run("put", "k", "v", "--session", name)).toBe(0);
      expect(platform.stored.has(name)).toBe(true);
    }
    expect(platform.errText()).toBe("");
  });

  test("--session keeps a session in a file, over commands and over failures", async () => {
    expect(await platform.run("put", "k", "v", "--session", "s")).toBe(0);
    const first = new TextDecoder().decode(platform.stored.get("s"));
    expect(first).toMatch(/^[\w-]{40,}\n$/);
    expect(await platform.run("get", "k", "--session", "s")).toBe(0);
    expect(world.store.gets.at(-1)?.session?.minimum?.dots).toHaveLength(1);
    world.store.failures.push({ status: "overloaded" }, { status: "overloaded" });
    const before = platform.stored.get("s");
    expect(await platform.run("delete", "k", "--session", "s", "--timeout-ms", "1")).toBe(3);
    expect(platform.stored.get("s")).toEqual(before);
    expect(await platform.run("delete", "k", "--session", "s")).toBe(0);
    expect(await platform.run("get", "k", "--session", "s")).toBe(1);
    expect(world.store.gets.at(-1)?.session?.minimum?.goneFromMs).toBe(0);
    await platform.run("get", "k");
    expect(world.store.gets.at(-1)?.session).toBeNull();
  });

  test("list stops at its limit and goes over pages", async () => {
    for (const key of ["a1", "a2", "a3", "b1"]) await platform.run("put", key, "v");
    expect(await platform.run("list", "--prefix", "a", "--limit", "2")).toBe(0);
    expect(platform.outText()).toBe("a1\na2\n");
  });

  test.each([
    [[], "4"],
    [["--prefix", "a", "--json"], '{"count":3}'],
    [["--start", "a2", "--end", "b1", "--reverse"], "2"],
    [["--limit", "3"], "3"],
    [["--prefix", "c"], "0"],
  ])("list --count %p goes over pages and prints %s", async (flags, output) => {
    for (const key of ["a1", "a2", "a3", "b1"]) await platform.run("put", key, "v");
    platform.servers.set(ORIGIN, (request) =>
      serverOf(world)({ ...request, target: request.target.replace(/limit=\d+/, "limit=2") }),
    );
    expect(await platform.run("list", "--count", ...flags)).toBe(0);
    expect(platform.outText()).toBe(`${output}\n`);
  });

  test("list --values keeps each key on one line, whatever its value holds", async () => {
    await platform.run("put", "a", "one");
    await platform.run("put", "b\tc", "two\nlines\u009b");
    await world.call("PUT", "/v1/kv/default/d", { body: Uint8Array.of(0xff) });
    expect(await platform.run("list", "--values")).toBe(0);
    expect(platform.outText()).toBe('a\tone\n"b\\tc"\t"two\\nlines\\u009b"\nd\t(binary, 1 B)\n');
    const before = platform.outText().length;
    expect(await platform.run("list", "--values", "--json", "--reverse", "--limit", "1")).toBe(0);
    expect(JSON.parse(platform.outText().slice(before))).toMatchObject({
      name: "d",
      size: 1,
      value_b64: "/w==",
      siblings: 1,
    });
    expect(await platform.run("list", "--values", "--count")).toBe(2);
  });

  test("delete of one key asks nothing; of a prefix without a terminal it wants --yes", async () => {
    for (const key of ["a1", "a2", "b1"]) await platform.run("put", key, "v");
    expect(await platform.run("delete", "b1")).toBe(0);
    expect(await platform.run("delete", "--prefix", "a", "--allow-partial-prefix")).toBe(2);
    expect(platform.errText()).toContain(
      'Would delete 2 keys of the namespace default that begin with "a"',
    );
    expect(await platform.run("list")).toBe(0);
    expect(platform.outText()).toBe("a1\na2\n");
    expect(await platform.run("delete", "--prefix", "a", "--allow-partial-prefix", "--yes")).toBe(
      0,
    );
    expect(platform.errText()).toMatch(/deleted 2 of 2 keys\n$/);
  });

  test("delete --all deletes all keys when that is confirmed", async () => {
    for (const key of ["a", "b"]) await platform.run("put", key, "v");
    expect(await platform.run("delete", "--prefix", "", "--yes")).toBe(2);
    expect(await platform.run("delete", "--all", "--prefix", "a", "--yes")).toBe(2);
    expect(await platform.run("delete", "a", "--all", "--yes")).toBe(2);
    expect(await platform.run("delete", "--all")).toBe(2);
    expect(platform.errText()).toContain("Would delete all 2 keys of the namespace default:");
    expect(await platform.run("list")).toBe(0);
    expect(platform.outText()).toBe("a\nb\n");
    expect(await platform.run("delete", "--all", "--yes")).toBe(0);
    expect(platform.errText()).toMatch(/deleted 2 of 2 keys\n$/);
  });

  test("delete of a prefix honours --consistency and --json, and rejects single-key flags", async () => {
    for (const key of ["a1", "a2"]) await platform.run("put", key, "v");
    const prefix = ["delete", "--prefix", "a", "--allow-partial-prefix", "--yes", "--json"];
    for (const flag of ["w", "context", "if-match", "if-none-match", "idempotency-key"]) {
      expect(await platform.run(...prefix, `--${flag}`, "1")).toBe(2);
      expect(platform.errText()).toContain(`Cannot use --${flag} with --prefix or --all`);
    }
    expect(platform.outText()).toBe("");
    platform.servers.set(ORIGIN, (request) => {
      if (request.method === "POST") world.store.failures.push({ status: "overloaded" });
      return serverOf(world)(request);
    });
    expect(await platform.run(...prefix, "--consistency", "all")).toBe(1);
    expect(JSON.parse(platform.outText())).toEqual({ deleted: 1, failed: 1 });
    expect(world.store.puts.at(-1)).toMatchObject({
      content: { deleted: true },
      consistency: { level: "all" },
    });
  });

  test.each(["idempotency-key", "content-type", "if-match", "context"])(
    "a --%s that no header can carry is a usage error, and nothing is sent",
    async (flag) => {
      expect(await platform.run("put", "k", "v", `--${flag}`, "漢")).toBe(2);
      expect(platform.errText()).toContain('Cannot send "漢" as ');
      expect(world.store.puts).toEqual([]);
    },
  );

  test("on a terminal the question decides", async () => {
    await platform.run("put", "a1", "v");
    platform.stdinIsTerminal = true;
    expect(await platform.run("delete", "--prefix", "a", "--allow-partial-prefix")).toBe(1);
    platform.confirms = true;
    expect(await platform.run("delete", "--prefix", "a", "--allow-partial-prefix")).toBe(0);
    expect(await platform.run("get", "a1")).toBe(1);
  });

  test("status shows nodes by region, and which one is down", async () => {
    expect(await platform.run("status")).toBe(0);
    const lines = platform.outText().split("\n");
    expect(lines[1]).toContain("1 of 2 nodes up in 2 regions; layout version 3, stable");
    expect(lines[4]).toMatch(/^eu +z1 +up +storage +http:\/\/eu\.test +4 +10 +100 B/);
    expect(lines[5]).toMatch(/^us +z1 +down /);
    expect(platform.outText()).toContain("Namespaces: default");
    expect(platform.outText()).toMatch(/^Hints: 6 writes .*\(60 B\)$/m);
    expect(platform.outText()).toContain(
      "Repair by this node: trees built; 3 rounds with 1 co-owner, 1 record sent, 2 received\n",
    );
  });

  test("status says why a running node cannot be reached, and that it has not joined", async () => {
    world.otherMember = { unreachable: "Its port is closed", inLayout: false };
    expect(await platform.run("status")).toBe(0);
    expect(platform.outText()).toMatch(/^us +z1 +unreachable, not joined /m);
    expect(platform.outText()).toMatch(/^Node \w{8}: Its port is closed$/m);
  });

  test("status says why a member is refused, and does not count it as up", async () => {
    world.otherMember = { refused: "It is too old" };
    expect(await platform.run("status")).toBe(0);
    expect(platform.outText()).toMatch(/^1 of 2 nodes up(.|\n)*^us +z1 +refused /m);
    expect(platform.outText()).toMatch(/^Node \w{8}: It is too old$/m);
  });

  test.each([
    ["An fsync takes 301 ms, and 0.42 ms on its peers", 0.42],
    ["An fsync takes 301 ms", null],
  ])("status names a slow disk, which passes --check: %s", async (text, peersFsyncMs) => {
    const disk = { fsyncMs: 301.25, peersFsyncMs, isSlow: true };
    world.otherMember = { state: "up", report: { sequence: 1, disk } };
    expect(await platform.run("status", "--check")).toBe(0);
    expect(platform.outText()).toMatch(/^us +z1 +up, slow disk /m);
    expect(platform.outText()).toContain(`\nNode 00000000: slow disk. ${text}\n`);
  });

  test("status shows the figures of a healthy disk only with --json", async () => {
    const disk = { fsyncMs: 0.5, peersFsyncMs: 0.4, isSlow: false };
    world.otherMember = { state: "up", report: { sequence: 1, disk } };
    await platform.run("status", "--json");
    expect(JSON.parse(platform.outText())).toMatchObject({ nodes: [{}, { disk }] });
    await platform.run("status");
    expect(platform.outText()).not.toContain("slow disk");
  });

  test.each([
    ["all nodes are up", { state: "up" }, true, 0],
    ["a member is refused", { refused: "It is too old" }, true, 1],
    ["a member is suspected", { state: "suspect" }, true, 1],
    ["the node has no cluster", { state: "up" }, false, 1],
  ] as const)("status --check, if %s", async (_name, member, hasCluster, code) => {
    world.otherMember = member;
    if (!hasCluster) world.layout = undefined;
    expect(await platform.run("status", "--check")).toBe(code);
    expect(platform.outText()).toContain("nodes up");
  });

  test("a node of a restored backup shows how often it was started, not its incarnation", async () => {
    const { bootsText } = await import("../../../src/program/text/output.ts");
    expect([1, 65_535, 65_537, 65_540].map(bootsText)).toEqual([
      "1",
      "65535",
      "1 + restore",
      "4 + restore",
    ]);
  });

  test("status of a node that has not joined yet shows what there is", async () => {
    world.layout = undefined;
    expect(await platform.run("status")).toBe(0);
    expect(platform.outText()).toContain(`Cluster (none yet) as ${ORIGIN} sees it`);
    expect(platform.outText()).toContain("still forming");
    expect(platform.outText()).toContain("Namespaces: none yet");
  });

  test("explain shows partition and replicas", async () => {
    expect(await platform.run("explain", "a/b")).toBe(0);
    expect(platform.outText()).toMatch(/^"a\/b" .*no such key; 1 of 1 replica .*\(partition 7\)$/m);
  });

  test.each(["bash", "zsh", "fish"])(
    "completions for %s name every command and no internal flag",
    async (shell) => {
      expect(await platform.run("completions", shell)).toBe(0);
      for (const word of ["serve", "dev", "import", "peer-listen", "each-quorum"]) {
        expect(platform.outText()).toContain(word);
      }
      expect(platform.outText()).not.toContain("wan-map");
    },
  );
});
