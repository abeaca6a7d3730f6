/** The setting `protected`, and the limits of a namespace in requests and backups. */
import { beforeEach, expect, test } from "bun:test";
import { NO_LIMITS } from "../../../../src/cluster/settings/namespace-settings.ts";
import { CLOUDFLARE_NAMESPACES } from "../../../../src/http/message/paths.ts";
import { createHttpWorld, type HttpWorld, problemOf } from "../../../support/http-world.ts";

let world: HttpWorld;
beforeEach(async () => {
  world = await createHttpWorld();
});

const put = (name: string, settings: object): Promise<Response> =>
  world.call("PUT", `/v1/namespaces/${name}`, { body: JSON.stringify(settings) });
const names = () => world.layout?.namespaces.map(({ name }) => name);

test.each(["/v1/namespaces", CLOUDFLARE_NAMESPACES.replace("{account}", "a")])(
  "a protected namespace is not deleted through %s until the setting is lifted",
  async (base) => {
    await put("shop", { protected: true });
    const refused = await world.call("DELETE", `${base}/shop`);
    expect([refused.status, names()]).toEqual([409, ["default", "shop"]]);
    expect(await refused.text()).toContain('"code":"namespace_protected"');
    await put("shop", { protected: false });
    expect((await world.call("DELETE", `${base}/shop`)).ok).toBe(true);
  },
);

test("a namespace is not deleted while a majority that may have protected it is silent", async () => {
  await put("shop", {});
  world.unreached = ["b".repeat(32)];
  const problem = await problemOf(await world.call("DELETE", "/v1/namespaces/shop"));
  expect(problem).toMatchObject({ code: "unavailable", indeterminate: false });
  expect(names()).toContain("shop");
});

test("limits can be given at their defaults, and changed while they are in effect", async () => {
  await put("default", { bytesMax: 1 });
  expect((await put("shop", NO_LIMITS)).status).toBe(201);
  expect((await put("default", { bytesMax: 2 })).status).toBe(200);
});

test("a backup's catalog has only the limits that are set", async () => {
  await put("shop", { ...NO_LIMITS, bytesMax: 7 });
  const response = await world.call("GET", "/v1/cluster/backup");
  const { namespaces } = (await response.json()) as { readonly namespaces: readonly object[] };
  const limits = namespaces.map((each) => Object.keys(each).filter((field) => field in NO_LIMITS));
  expect(limits).toEqual([[], ["bytesMax"]]);
});
