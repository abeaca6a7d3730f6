/** Input that a command would otherwise ignore or widen. */
import { expect, test } from "bun:test";
import { loadAll } from "../../../src/cli/catalog.ts";
import { type ArgDef, parseArguments } from "../../../src/cli/kit/arguments.ts";
import { createFakePlatform, type FakeServer, serverOf } from "../../support/cli-platform.ts";
import { createHttpWorld, ORIGIN } from "../../support/http-world.ts";

type Variables = Readonly<Record<string, string>>;

/** The message of a usage error. Fails if the command has sent a request or written a file. */
async function refusalOf(argv: readonly string[], variables: Variables = {}): Promise<string> {
  const platform = createFakePlatform();
  Object.assign(platform.environment, variables);
  let requests = 0;
  platform.servers.set(ORIGIN, async () => {
    requests++;
    return new Response(null, { status: 400 });
  });
  const code = await platform.run(...argv);
  expect([argv, code, requests, platform.stored.size]).toEqual([argv, 2, 0, 0]);
  return platform.errText();
}

async function open(...keys: string[]) {
  const platform = createFakePlatform();
  platform.servers.set(ORIGIN, serverOf(await createHttpWorld()));
  for (const key of keys) await platform.run("put", key, "v");
  return platform;
}

const commands = (await loadAll(createFakePlatform())).flatMap((entry) =>
  "commands" in entry ? entry.commands : [entry],
);

test.each(commands.map((command) => [command.name, command] as const))(
  "gyre %s refuses each of its flags and operands when it is empty",
  async (name, { args }) => {
    const words = name.split(" ");
    const ofType = (...types: ArgDef["type"][]) =>
      Object.entries(args).flatMap(([one, { type }]) => (types.includes(type) ? [one] : []));
    for (const flag of ofType("string", "enum")) {
      for (const given of [[`--${flag}`, ""], [`--${flag}=`]])
        expect(await refusalOf([...words, ...given])).toContain(`an empty --${flag}.`);
    }
    const operands = ofType("positional");
    for (const empty of operands.filter((one) => `${name} ${one}` !== "put value")) {
      const given = operands.map((one) => (one === empty ? "" : "x"));
      expect(await refusalOf([...words, ...given])).toContain(`an empty ${empty.toUpperCase()}.`);
    }
  },
);

test.each([
  ["delete --prefix= --yes", "use --all"],
  ["delete a  b", "an empty KEY"],
  ["delete --prefix user:4 --yes", "as in --prefix user:4:, or add --allow-partial-prefix"],
  ["delete --all --allow-partial-prefix --yes", "needs --prefix"],
  ["restore backup -n shop --prefix user:4", "--allow-partial-prefix"],
  ["quarantine drop --prefix user:4 --yes", "--allow-partial-prefix"],
  ["quarantine restore --prefix user:4", "--allow-partial-prefix"],
  ["list --prefix log: --start 2026", "as in --start log:2026"],
  ["list --prefix log: --end z --count", "as in --end log:z"],
  ["import keys.json --resume --dry-run", "write --resume=VALUE"],
  ["export --prefix -n shop", "--prefix needs a value"],
  ["export --prefix --namespace=shop", "--prefix needs a value"],
  ["list --prefix a --prefix b", "give it once\n"],
  ["list --url a --url b", "with commas"],
  ["get k --r 1 --consistency all", "--r or --consistency"],
  ["get k --session file --stale 5", "--stale or --session"],
  ["put k v --consistency all --w 1", "--w or --consistency"],
  ["put k v --ttl 5 --expires 2030-01-31", "--ttl or --expires"],
  ["token list --data d --cluster-secret-file f", "--data or --cluster-secret-file"],
  ["backup --data d --to t --url http://other", "--url is for a running node"],
  ["prune backups --keep 30d --token-file f", "name one with --url"],
  ["version serve", "takes no arguments"],
])("gyre %s is refused before any request", async (line, message) => {
  expect(await refusalOf(line.split(" "))).toContain(message);
});

test.each<[string, Variables, string]>([
  ["delete --all --yes", { GYRE_NAMESPACE: "" }, "GYRE_NAMESPACE is set, but empty"],
  ["import keys.json", { GYRE_NAMESPACE: "" }, "GYRE_NAMESPACE is set, but empty"],
  ["namespace delete shop --yes", { GYRE_URL: "" }, "GYRE_URL is set, but empty"],
  ["prune backups --keep 30d", { GYRE_URL: "" }, "GYRE_URL is set, but empty"],
  ["quarantine drop --all --yes", { GYRE_NAMESPACE: "shop" }, "every namespace"],
])("gyre %s is refused with %j", async (line, variables, message) => {
  expect(await refusalOf(line.split(" "), variables)).toContain(message);
});

test("an empty variable does not stop a command that does not use it", async () => {
  const platform = await open();
  Object.assign(platform.environment, { GYRE_NAMESPACE: "", GYRE_URL: "" });
  expect(await platform.run("put", "k", "", "-n", "default", "--url", ORIGIN)).toBe(0);
  expect(await platform.run("namespace", "show", "default", "--url", ORIGIN)).toBe(0);
});

test("a value after = may be a flag", () => {
  const args = { prefix: { type: "string" }, yes: { type: "boolean" } } as const;
  expect(parseArguments(["--prefix=--yes"], args)).toEqual({ prefix: "--yes", yes: undefined });
});

test("only --allow-partial-prefix lets the delete of one user take another", async () => {
  const platform = await open("user:4:cart", "user:42:cart", "user:5:cart");
  expect(await platform.run("delete", "--prefix", "user:4:", "--yes")).toBe(0);
  await platform.run("list");
  const partial = ["--prefix", "user:4", "--allow-partial-prefix"];
  expect(await platform.run("delete", ...partial, "--yes")).toBe(0);
  await platform.run("list");
  expect(platform.outText()).toBe("user:42:cart\nuser:5:cart\nuser:5:cart\n");
});

test("the delete of a prefix lists at its --consistency, and batches within its --timeout-ms", async () => {
  const platform = await open("a:1");
  const server = platform.servers.get(ORIGIN) ?? expect.unreachable();
  const sent = new Map<string, Parameters<FakeServer>[0]>();
  platform.servers.set(ORIGIN, (request) => {
    sent.set(new URL(request.url).pathname, request);
    return server(request);
  });
  const flags = ["--consistency", "all", "--timeout-ms", "30000"];
  expect(await platform.run("delete", "--prefix", "a:", "--yes", ...flags)).toBe(0);
  expect(sent.get("/v1/keys/default")?.url).toContain("consistency=all");
  const timeoutMs = Number(sent.get("/v1/batch/default")?.headers.get("gyre-timeout"));
  expect(timeoutMs).toBeGreaterThan(0);
  expect(timeoutMs).toBeLessThanOrEqual(30_000);
});
