import { describe, expect, test } from "bun:test";
import { addToken } from "../../support/access-tokens.ts";
import { one } from "../../support/page-user.ts";
import { lacksBrowser, problem, Site } from "./browser.ts";

describe.skipIf(lacksBrowser)("the usage view in Chromium", () => {
  const site = new Site();
  const { user } = site;

  test("shows sizes and hot keys as text, and sets the limits that were changed", async () => {
    const { world } = site;
    world.usedBytes = 3 * 2 ** 20;
    for (const _ of [1, 2])
      await world.call("GET", `/v1/kv/default/${encodeURIComponent("<b>hot</b>")}`);
    await site.open("/#/usage");
    await user.see("#usage", "3.0 MiB");
    await user.see("#busiest-keys a", "<b>hot</b>");
    await user.button("Set limits");
    await user.submit("dialog", { quota: "2" });
    await user.see("#usage .quota.above", "150% of 2.0 MiB above");
    expect(world.audits).toMatchObject([{ changes: `{"bytesMax":${2 * 2 ** 20}}` }]);
  });

  test("marks a quota that is near, and shows it in a unit in which it is exact", async () => {
    const { world } = site;
    world.usedBytes = 980_000;
    const headers = { "content-type": "application/json" };
    await world.call("PUT", "/v1/namespaces/default", { headers, body: '{"bytesMax":1000000}' });
    await site.open("/#/usage");
    await user.see("#usage .quota.near", "98% of 976.6 KiB near");
    await user.button("Set limits");
    await user.until(`${one("[name=quota]")}?.value === "1000000"`);
    await user.submit("dialog", { quota: "1.5", unit: String(2 ** 30) });
    await user.see("#usage .quota.within", "0% of 1.5 GiB");
  });

  test("sets a limit on a phone, and reopens it as it was typed", async () => {
    await site.page.resize(390, 700);
    await site.open("/#/usage");
    await site.tap("#usage td button");
    await user.submit("dialog", { quota: "0.1", unit: String(2 ** 30) });
    await user.see("#usage .quota", "102.4 MiB");
    await site.tap("#usage td button");
    await user.see("dialog");
    const shown = [
      await user.run(`${one("[name=quota]")}.value`),
      await user.texts("option:checked"),
    ];
    expect(shown).toEqual(["0.1", ["GiB"]]);
    await site.page.resize(1280, 800);
  });

  test("asks before it replaces a limit that somebody else has set meanwhile", async () => {
    const headers = { "content-type": "application/json" };
    await site.open("/#/usage");
    await user.button("Set limits");
    await site.world.call("PUT", "/v1/namespaces/default", { headers, body: '{"bytesMax":2048}' });
    await user.submit("dialog", { quota: "2" });
    await user.see("#conflict", "quota2.0 KiB");
    expect(site.count("PUT")).toBe(0);
    await user.click("#conflict input");
    await user.submit("dialog");
    await user.see("#usage .quota", "of 2.0 MiB");
  });

  test("shows a tenant its own usage, and its keys once the rate limit lets it", async () => {
    const token = addToken(site.world.access, [
      { allow: ["read", "list"], namespace: "default", prefix: "" },
    ]);
    site.store("greeting");
    await site.open("/livez");
    await user.run(`sessionStorage.setItem("gyre-token", "${token}")`);
    await site.open("/#/usage");
    await user.see("#usage td", "default");
    expect(site.count("/v1/cluster/usage")).toBe(0);
    const lift = site.intercept("/v1/keys/", () => problem(429, "rate_limited", "At its limit"));
    await user.go("#/data/default");
    await user.see(".tree .error", "At its limit (rate_limited, r). Trying again.");
    lift();
    await user.seeRows(["greeting"]);
  });
});
