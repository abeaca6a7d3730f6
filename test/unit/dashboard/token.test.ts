import { describe, expect, test } from "bun:test";
import type { Grant } from "../../../src/core/access/permit.ts";
import { addToken, bearer } from "../../support/access-tokens.ts";
import { one } from "../../support/page-user.ts";
import { lacksBrowser, problem, Site } from "./browser.ts";

const ADMIN = { allow: ["admin"], namespace: null, prefix: "" } as const;

describe.skipIf(lacksBrowser)("the dashboard of a closed cluster", () => {
  const site = new Site();
  const { user } = site;
  const tokenFor = (...grants: Grant[]) => addToken(site.world.access, grants);
  const enter = (token: string) => user.submit("#login", { token });
  const openClosed = (target = "/") => {
    for (const key of ["cart:7", "greeting"]) site.store(key);
    site.world.access.state = "closed";
    return site.open(target);
  };
  const listed = () => user.seeRows(["cart:", "greeting"]);

  test("asks for an access token, says why one is refused, and keeps a good one for its tab", async () => {
    await openClosed();
    await enter(addToken(site.world.access, [], { isRevoked: true }));
    await user.see("#login", "was revoked");
    await enter(tokenFor({ allow: ["read", "list"], namespace: "default", prefix: "" }));
    await listed();
    await site.open();
    await listed();
    await user.button("Forget the token");
    await user.see("#login");
    expect([await user.run("sessionStorage.length"), await user.texts(".name")]).toEqual([0, []]);
  });

  // Regression: the login form reappeared with the old token's error after the new one had worked.
  test("ignores a refusal that arrives after the token has changed", async () => {
    await openClosed();
    await site.late(
      "/v1/namespaces",
      () => enter("gyre_wrong"),
      () => enter(tokenFor(ADMIN)).then(listed),
    );
    expect(await user.texts("#login")).toEqual([]);
  });

  test("under an application's path, stays below it and keeps the token in memory", async () => {
    const { handler } = site;
    site.handler = (request, info) =>
      handler(request, { ...info, rawTarget: request.url.replace(/^http:\/\/[^/]+(?:\/kv)?/, "") });
    await openClosed("/kv/");
    await enter(tokenFor(ADMIN));
    await listed();
    await site.requested("/kv/v1/watch/");
    expect(await user.run("sessionStorage.length + localStorage.length")).toBe(0);
    expect(await user.run("location.href")).not.toContain("gyre_");
    expect([site.count("gyre_"), site.count("/v1/")]).toEqual([0, site.count("/kv/v1/")]);
    await site.open("/kv/");
    await user.see("#login");
  });

  test("opens on what a limited token allows", async () => {
    await openClosed();
    await enter(tokenFor({ allow: ["metrics"], namespace: null, prefix: "" }));
    await user.see("#ring");
    await user.button("Forget the token");
    await enter(
      tokenFor(
        { allow: ["read"], namespace: "*", prefix: "g" },
        { allow: ["read", "list"], namespace: "default", prefix: "cart:" },
      ),
    );
    await user.seeRows(["cart:7"]);
    await user.submit("#find", { "#prefix": "greeting" });
    await user.see("pre", "greeting");
    expect(site.count("/v1/keys/")).toBe(site.count("/v1/keys/default?prefix=cart"));
    expect(await user.texts(".error, .main, .danger, [type=checkbox]")).toEqual([]);
  });

  test("asks before a token's secret is lost in any way, and takes 0 days for never", async () => {
    await openClosed("/#/tokens");
    await enter(tokenFor(ADMIN));
    await user.button("New token");
    await user.click("[name=read0]");
    await user.submit("dialog", { name: "lasting", days: "0" });
    await user.see("#secret");
    await user.until(
      `[...document.querySelectorAll("#tokens tr")].some((it) => /lasting.*neveractive/.test(it.textContent))`,
    );
    await site.expectQuestions("#secret", "Keep it open");
  });

  test("shows the secret of a late token above another dialog, whose draft stays", async () => {
    await openClosed("/#/tokens");
    await enter(tokenFor(ADMIN));
    await user.button("New token");
    await user.click("[name=read0]");
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    site.intercept("/v1/tokens", (pass) => released.then(pass));
    await user.submit("dialog");
    await user.button("Close");
    await user.see("#discard", "Still sending");
    await user.button("Close anyway");
    await user.go("#/data");
    await user.button("New key");
    await user.fill({ value: "draft" });
    release();
    await user.see("dialog[open] #secret");
    await user.button("Close");
    await user.button("Close anyway");
    await user.gone("#secret");
    expect(await user.run(`${one("dialog[open] textarea")}.value`)).toBe("draft");
  });

  // Regression: the form appeared behind the dialog, where it could not be used.
  test("asks for a new token within an open dialog, and then saves its draft", async () => {
    await openClosed("/#/data/default?key=greeting");
    await enter(tokenFor(ADMIN));
    await user.button("Edit");
    await user.fill({ value: "draft" });
    const restore = site.intercept("/v1/", () => problem(401, "unauthorized", "It has expired"));
    await user.submit("dialog");
    await user.see("dialog #login", "It has expired");
    expect(await user.texts("main #login")).toEqual([]);
    restore();
    await user.fill({ token: tokenFor(ADMIN) });
    await site.tap("#login [type=submit]");
    await user.gone("#login");
    await user.submit("dialog");
    await user.gone("dialog");
    const saved = await site.world.call("GET", "/v1/kv/default/greeting", {
      headers: bearer(tokenFor(ADMIN)),
    });
    expect(await saved.text()).toBe("draft");
  });

  test("says that a token without read deletes keys whether or not they change", async () => {
    await openClosed();
    await enter(tokenFor({ allow: ["list", "write"], namespace: "default", prefix: "" }));
    await user.click('[aria-label="Select greeting"]');
    await user.button("Delete selected");
    await user.see("#unseen", "may not read 1 of them");
    await user.button("Delete 1 key");
    await user.seeRows(["cart:"]);
  });

  test("marks a grant that has ended", async () => {
    await openClosed("/#/tokens");
    tokenFor({ allow: ["read"], namespace: "shop", prefix: "", isVoid: true });
    await enter(tokenFor(ADMIN));
    await user.see("#tokens", "read in shop ended: its namespace was deleted");
  });

  test("creates a token with a partial prefix only when that is allowed", async () => {
    await openClosed("/#/tokens");
    await enter(tokenFor(ADMIN));
    await user.button("New token");
    await user.click("[name=read0]");
    await user.submit("dialog", { prefix0: "user:1" });
    await user.see("dialog .error", "would also open the key user:12");
    await user.click("[name=allowPartialPrefix]");
    await user.submit("dialog");
    await user.see("#secret");
    await user.button("Close");
    await user.button("Close anyway");
    await user.see("#tokens", "read in default, prefix user:1");
  });

  test("creates a token with the chosen grants, and revokes it", async () => {
    await openClosed("/#/tokens");
    await enter(tokenFor(ADMIN));
    await user.button("New token");
    await user.click("[name=read0]");
    await user.submit("dialog", { name: "<b>web", prefix0: "cart:", days: "30" });
    await user.see("#secret");
    const headers = bearer((await user.texts("#secret")).join());
    const statusOf = async (key: string) =>
      (await site.world.call("GET", `/v1/kv/default/${key}`, { headers })).status;
    expect([await statusOf("cart:7"), await statusOf("greeting")]).toEqual([200, 403]);
    await user.button("Close");
    await user.button("Close anyway");
    await user.see("#tokens", "read in default, prefix cart:");
    await user.see("#tokens", "in 30 days");
    await user.click("[aria-label='Revoke <b>web']");
    await user.submit("dialog");
    await user.see("#tokens", "revoked");
    expect(await statusOf("cart:7")).toBe(401);
  });
});
