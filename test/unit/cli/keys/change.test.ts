/** The key commands on atomic keys and counters, against a whole node. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform } from "../../../support/cli-platform.ts";
import { LiveCluster } from "../../../support/live-cluster.ts";

let cluster: LiveCluster;

function newPlatform(): FakePlatform {
  const platform = createFakePlatform();
  platform.servers.set(cluster.url, cluster.server);
  // Each run needs its own idempotency key, as it has outside tests.
  Object.assign(platform.random, {
    bytes: (count: number) => crypto.getRandomValues(new Uint8Array(count)),
  });
  return platform;
}

async function gyre(line: string, platform = newPlatform()) {
  const code = await platform.run(...line.split(" "));
  return { code, out: platform.outText(), err: platform.errText() };
}

const json = async (line: string): Promise<Record<string, unknown>> =>
  JSON.parse((await gyre(`${line} --json`)).out);

function withInput(text: string): FakePlatform {
  const platform = newPlatform();
  platform.stdinBytes = new TextEncoder().encode(text);
  platform.stored.set("in.ndjson", platform.stdinBytes);
  return platform;
}

beforeAll(async () => {
  cluster = await LiveCluster.start(7070, ["eu"]);
  await gyre("namespace create exact --kind atomic");
  await gyre("namespace create hits --kind counters --window-seconds 31622400");
});
afterAll(() => cluster.stop());

test("add prints the sum, takes a negative amount, and keeps to its bounds", async () => {
  expect(await gyre("add stock -n exact")).toEqual({ code: 0, out: "1\n", err: "" });
  expect((await gyre("add -n exact stock -3 --min -2")).out).toBe("-2\n");
  expect(await gyre("add stock -1 --min -2 -n exact")).toMatchObject({
    code: 1,
    out: "",
    err: expect.stringContaining("holds -2"),
  });
  const again = "add stock 10 --idempotency-key once -n exact";
  expect([(await gyre(again)).out, (await gyre(again)).out]).toEqual(["8\n", "8\n"]);
});

test("malformed arguments are usage errors", async () => {
  const lines = [
    "add k 1.5",
    "add k -1e3",
    "add k 9007199254740992",
    "add k --max x",
    "add -5",
    "touch k",
    "touch k --ttl 1 --expires 2100-01-01",
    "take k --w 1",
  ];
  for (const line of lines)
    expect([line, (await gyre(`${line} -n exact`)).code]).toEqual([line, 2]);
  expect(await gyre("add k")).toMatchObject({ code: 1, err: expect.stringContaining("is plain") });
});

test("put, get, touch and take show the revision, and a missing key fails", async () => {
  const put = await json("put code 42 -n exact");
  expect(await json("get code -n exact")).toMatchObject({
    revision: put["revision"],
    expires: null,
  });
  const touched = await json("touch code --ttl 60 -n exact");
  expect(touched["revision"]).toBeGreaterThan(put["revision"] as number);
  expect(await json("get code -n exact")).toMatchObject(touched);
  expect(await json("touch code --ttl 1h --if-ttl-below 1s -n exact")).toEqual(touched);
  expect(await gyre("take code -n exact")).toEqual({ code: 0, out: "42", err: "" });
  expect(await json("take code -n exact")).toEqual({ key: "code", missing: true });
  expect(await gyre("touch code --ttl 60 -n exact")).toMatchObject({
    code: 1,
    err: expect.stringContaining("There is no key"),
  });
});

test("take does not lose a binary value on a terminal", async () => {
  await cluster.fetch("/v1/kv/exact/binary", { method: "PUT", body: Uint8Array.of(0xff, 0) });
  const platform = newPlatform();
  platform.stdoutIsTerminal = true;
  expect(JSON.parse((await gyre("take binary -n exact", platform)).out).value_b64).toBe("/wA=");
});

test.each(["exact", "hits"])("get, list, explain, export and delete work in %s", async (name) => {
  for (const key of ["p/a", "p/b", "p/c"]) await gyre(`add ${key} 12 -n ${name}`);
  expect((await gyre(`get p/a -n ${name}`)).out).toBe("12");
  expect(await gyre(`explain p/a -n ${name}`)).toMatchObject({
    code: 0,
    out: expect.stringContaining("agree"),
  });
  expect(await gyre(`delete p/a -n ${name}`)).toEqual({ code: 0, out: "", err: "" });
  expect((await gyre(`list --prefix p/ -n ${name}`)).out).toBe("p/b\np/c\n");
  const lines = (await gyre(`export --prefix p/ -n ${name}`)).out.trim().split("\n");
  expect(lines.map((line) => JSON.parse(line))).toMatchObject([
    { key: "p/b", value: "12" },
    { key: "p/c", value: "12" },
  ]);
  expect(await json(`delete --prefix p/ --yes -n ${name}`)).toEqual({ deleted: 2, failed: 0 });
  expect((await gyre(`list --prefix p/ -n ${name}`)).out).toBe("");
});

test("an import into an atomic namespace stores numbers that can be added to", async () => {
  expect(
    (await gyre("import in.ndjson -n exact", withInput('{"key":"moved","value":"5"}\n'))).code,
  ).toBe(0);
  expect((await gyre("add moved -n exact")).out).toBe("6\n");
});

test("put and import are refused for counters, and leave nothing behind", async () => {
  expect(await gyre("put moved 5 -n hits")).toMatchObject({
    code: 1,
    err: expect.stringContaining("Cannot put a counter"),
  });
  for (const source of ["in.ndjson", "-"]) {
    const platform = withInput('{"key":"moved","value":"5"}\n');
    expect(await gyre(`import ${source} -n hits`, platform)).toMatchObject({
      code: 1,
      err: expect.stringContaining("Cannot import into"),
    });
    expect([...platform.stored.keys()]).toEqual(["in.ndjson"]);
  }
  expect((await gyre("get moved -n hits")).code).toBe(1);
});
