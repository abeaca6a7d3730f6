import { describe, expect, test } from "bun:test";
import { lacksBrowser, Site } from "./browser.ts";

describe.skipIf(lacksBrowser)("the usage view in Chromium", () => {
  const site = new Site();
  const { user } = site;

  test("shows sizes and hot keys as text, and sets the limits that were changed", async () => {
    const { world } = site;
    world.usedBytes = 3 * 2 ** 20;
    await world.call("GET", `/v1/kv/default/${encodeURIComponent("<b>hot</b>")}`);
    await site.open("/#/usage");
    await user.see("#usage", "3.0 MiB");
    await user.see("#busiest-keys a", "<b>hot</b>");
    await user.button("Set limits");
    await user.submit("dialog", { quota: "2" });
    await user.see("#usage .trouble", "3.0 MiB of 2.0 MiB");
    expect(world.audits).toMatchObject([{ changes: `{"bytesMax":${2 * 2 ** 20}}` }]);
  });
});
