/** Files that an import would store incompletely or wrongly. */
import { expect, test } from "bun:test";
import { createFakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, ORIGIN } from "../../../support/http-world.ts";

async function importText(text: string, ...flags: string[]) {
  const platform = createFakePlatform();
  const world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
  await platform.files.writeText("in", text);
  const code = await platform.run("import", "in", "--json", ...flags);
  const summary = JSON.parse(platform.outText() || "{}");
  return {
    code,
    errors: platform.errText(),
    world,
    files: [...platform.stored.keys()],
    ...summary,
  };
}

test.each([
  ["csv", "key,value\na,1\nb,2\na,3\n"],
  ["json-map", '{"a":1,"b":2,"a":3}'],
  ["ndjson", '{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n{"key":"a","value":"3"}'],
])("a repeated key in %s gives exit code 1 unless it is allowed", async (format, text) => {
  const lossy = { code: 1, losses: ["repeated-keys"], files: ["in"] };
  expect(await importText(text, "--format", format)).toMatchObject(lossy);
  expect(await importText(text, "--format", format, "--dry-run")).toMatchObject(lossy);
  expect((await importText(text, "--format", format, "--allow-loss", "repeated-keys")).code).toBe(
    0,
  );
});

test("among many keys, exactly those are found that are repeated with another value", async () => {
  const rows = (value: (i: number) => string) =>
    Array.from({ length: 5000 }, (_, i) => `k${i},${value(i)}\n`).join("");
  const text = `key,value\n${rows(() => "same")}${rows((i) => (i % 2 === 0 ? "same" : "other"))}`;
  const { skipped } = await importText(text, "--format", "csv", "--dry-run");
  expect(Object.values(skipped)).toEqual([
    { count: 2500, examples: ["k1", "k3", "k5", "k7", "k9"] },
  ]);
});

test("an unknown kind of loss is a usage error", async () => {
  expect((await importText("", "--allow-loss", "types,all")).code).toBe(2);
});

const wrapped = (count: number, value: string) =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`k${i}`, { value }]));

test.each([
  ["etcdctl", { header: { cluster_id: 1 }, kvs: [{ key: "YQ==", value: "MQ==" }], count: 1 }],
  ["DynamoDB", { Items: [{ id: { S: "a" } }], Count: 1 }],
  ["wrangler kv bulk get", { ...wrapped(2, 'say "}"'), missing: { value: null } }],
  ["wrangler kv bulk get", wrapped(5000, "many")],
  ["wrangler kv bulk get", wrapped(1, "long".repeat(20_000))],
])("the dump of %s is refused by name, also as a map (%#)", async (tool, dump) => {
  for (const text of [JSON.stringify(dump), `${JSON.stringify(dump, null, 2)}\nSuccess!\n`]) {
    for (const format of ["auto", "json-map"]) {
      const { code, errors, imported } = await importText(text, "--format", format);
      expect([code, imported]).toEqual([1, 0]);
      expect(errors).toContain(tool);
      expect(errors).not.toContain("json-map\n");
    }
  }
});

test.each([
  ["json-map", '{"header":{"title":"x"},"count":1}'],
  ["json-map", '{"a":{"value":"1"},"b":2}'],
  ["json-map", '{"a":{"value":"1","unit":"m"}}'],
  ["json-map", "{}"],
  ["auto", `{"metadata":{"value":"1"},"key":"a","value":"${"x".repeat(70_000)}"}`],
])("a file of %s that only resembles a dump is imported (%#)", async (format, text) => {
  expect((await importText(text, "--format", format)).code).toBe(0);
});

test.each([
  "2099-03-04 10:00:00+00",
  "2099-03-04 02:00:00.000000-08",
  "2099-03-04 15:30:00+05:30",
  "2099-03-04 10:00:00 UTC",
  "2099-03-04 10:00:00 +0000",
  "2099-03-04 11:00:00.0000000 +01:00",
  "2099-03-04 11:00:00 +0100 CET",
])("the expiration %s is read in CSV and JSON", async (expiration) => {
  for (const [format, text] of [
    ["csv", `key,value,expiration\na,1,${expiration}`],
    ["ndjson", JSON.stringify({ key: "a", value: "1", expiration })],
  ] as const) {
    const { world } = await importText(text, "--format", format);
    const { headers } = await world.call("GET", "/v1/kv/default/a");
    expect(Number(headers.get("gyre-expires"))).toBe(Date.UTC(2099, 2, 4, 10) / 1000);
  }
});

test.each(["10:00:00", "10:00:00 CST", "10:00:00 +00 PM", "10:00:00+25"])(
  "the time %s names no instant, and fails",
  async (time) => {
    const item = JSON.stringify({ key: "a", value: "1", expiration: `2099-03-04 ${time}` });
    expect(await importText(item)).toMatchObject({ code: 1, failed: 1 });
  },
);
