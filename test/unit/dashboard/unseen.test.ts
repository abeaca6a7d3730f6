/** What the dialogs do when somebody else changes a key, on a whole node. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { LiveCluster } from "../../support/live-cluster.ts";
import { lacksBrowser, Site } from "./browser.ts";

const KINDS = ["plain", "atomic", "counters"] as const;
const WITH_VALUES = ["plain", "atomic"] as const;

describe.skipIf(lacksBrowser)("a change that the dashboard's user has not seen", () => {
  const site = new Site();
  const { user } = site;
  let cluster: LiveCluster;
  beforeAll(async () => {
    cluster = await LiveCluster.start(7071, ["eu"]);
    for (const kind of KINDS) {
      const body = JSON.stringify({
        kind,
        ...(kind === "counters" && { windowSeconds: 31_622_400 }),
      });
      await cluster.fetch(`/v1/namespaces/${kind}`, { method: "PUT", body });
    }
  });
  beforeEach(() => {
    site.handler = cluster.nodes[0]?.fetch ?? site.handler;
  });
  afterAll(() => cluster.stop());

  const put = (path: string, body: string, metadata = "") => {
    const headers = metadata === "" ? {} : { "gyre-metadata": encodeURIComponent(metadata) };
    return cluster.fetch(`/v1/kv/${path}`, { method: "PUT", body, headers });
  };
  /** Gives the key another version. */
  const change = (kind: string, key: string, text = "same") =>
    kind === "counters"
      ? cluster.fetch(`/v1/kv/${kind}/${key}?add=1`, { method: "POST" })
      : put(`${kind}/${key}`, text);
  const read = (path: string) => cluster.fetch(`/v1/kv/${path}?conflict=siblings`);
  const stored = async (path: string) => {
    const response = await read(path);
    const metadata = decodeURIComponent(response.headers.get("gyre-metadata") ?? "");
    return {
      value: await response.text(),
      metadata,
      expires: response.headers.has("gyre-expires"),
    };
  };
  const open = async (kind: string, key: string, button: string) => {
    await site.open(`/#/data/${kind}?key=${key}`);
    await user.button(button);
    await user.see("dialog[open]");
  };
  const refused = async (fields = {}) => {
    await user.submit("dialog", fields);
    await user.see("dialog .error", "Review");
  };
  const agree = async () => {
    await user.click("#conflict input:not(:checked)");
    await user.submit("dialog");
    await user.gone("dialog");
  };
  /** Runs `act` after the page has checked the key, and before its next write reaches the node. */
  const justBeforeWrite = (act: () => Promise<unknown>) => {
    const inner = site.handler;
    site.handler = async (request, info) => {
      if (request.method !== "GET") {
        site.handler = inner;
        await act();
      }
      return await inner(request, info);
    };
  };

  // Regression: saving brought the old expiry and metadata back, and the key vanished.
  test.each(WITH_VALUES)(
    "to the expiry and metadata of a key is shown, and is kept: %s",
    async (kind) => {
      await put(`${kind}/attributes?ttl=600`, "same", '"old"');
      await open(kind, "attributes", "Edit");
      await put(`${kind}/attributes?ttl=0`, "same", '"<b>new"');
      await refused({ value: "mine" });
      expect(await user.texts("#differences :is(dt, ins)")).toEqual([
        "expires",
        "never",
        "metadata",
        '"<b>new"',
      ]);
      await agree();
      expect(await stored(`${kind}/attributes`)).toEqual({
        value: "mine",
        metadata: '"<b>new"',
        expires: false,
      });
    },
  );

  // Regression: the preview ended at 2 KiB, and hid a changed price.
  test("at the end of a long value is shown, and is kept if only the metadata is edited", async () => {
    const priced = (price: string) => `${"word ".repeat(20_000)}<i>price ${price}</i>`;
    await put("plain/long", priced("19.99"));
    await open("plain", "long", "Edit");
    await put("plain/long", priced("19.49"));
    await refused({ metadata: "1" });
    expect(await user.texts("#differences :is(del, ins, i)")).toEqual(["19.99", "19.49"]);
    await user.see("#conflict label", "including the end that is not shown");
    await agree();
    const { value, metadata } = await stored("plain/long");
    expect([value === priced("19.49"), metadata]).toEqual([true, "1"]);
  });

  // Regression: it sent the expiry that had passed.
  test.each(WITH_VALUES)(
    "that is the expiry of a key lets it be created again: %s",
    async (kind) => {
      await put(`${kind}/brief?ttl=600`, "old");
      // The page sees a key that was written ten minutes before an expiry in 2001.
      const restore = site.intercept("key=brief", async (pass) => {
        const response = await pass();
        const headers = new Headers(response.headers);
        headers.set("gyre-expires", "1000000600");
        headers.set("last-modified", new Date(1e12).toUTCString());
        return new Response(response.body, { status: response.status, headers });
      });
      await open(kind, "brief", "Edit");
      restore();
      await cluster.fetch(`/v1/kv/${kind}/brief`, { method: "DELETE" });
      await refused({ value: "again" });
      await agree();
      expect(site.count("&ttl=600")).toBe(1);
      expect(await stored(`${kind}/brief`)).toEqual({
        value: "again",
        metadata: "",
        expires: true,
      });
    },
  );

  test.each(WITH_VALUES)("that creates the name of a new %s key is shown", async (kind) => {
    await put(`${kind}/other`, "another");
    await site.open(`/#/data/${kind}`);
    await user.button("New key");
    justBeforeWrite(() => put(`${kind}/new?ttl=36000`, "theirs", '"note"'));
    await refused({ key: "new", value: "mine" });
    await user.see("#conflict", 'expiresin 10 hmetadata"note"');
    await user.click("#conflict input");
    // The consent is for one name.
    await refused({ key: "other" });
    await user.see("#conflict pre", "another");
    await agree();
    expect([(await stored(`${kind}/new`)).value, (await stored(`${kind}/other`)).value]).toEqual([
      "theirs",
      "mine",
    ]);
  });

  // Regression: a plain key was deleted without a question, and an atomic one repeated its 412.
  test.each(KINDS)("makes Delete ask again: %s", async (kind) => {
    await change(kind, "doomed", "first");
    await open(kind, "doomed", "Delete");
    await user.see("dialog .brief", kind === "counters" ? "total1" : "first");
    await change(kind, "doomed", "second");
    await refused();
    await user.see("#conflict .brief", kind === "counters" ? "total2" : "second");
    expect(site.count("DELETE")).toBe(0);
    await agree();
    expect((await read(`${kind}/doomed`)).status).toBe(404);
  });

  test.each([
    ["plain", "Edit", { value: "mine" }],
    ["plain", "Delete", {}],
    ["atomic", "Delete", {}],
    ["atomic", "Touch", { ttl: "5" }],
    ["atomic", "Take", {}],
  ] as const)("just before the write stops it: %s, %s", async (kind, button, fields) => {
    await put(`${kind}/${button}`, "first");
    await open(kind, button, button);
    justBeforeWrite(() => put(`${kind}/${button}`, "second"));
    await refused(fields);
    await user.see("#conflict pre", "second");
    const { headers } = await read(`${kind}/${button}`);
    expect([headers.get("gyre-siblings"), headers.get("gyre-deleted-siblings")]).toEqual([
      "1",
      null,
    ]);
    expect(await stored(`${kind}/${button}`)).toEqual({
      value: "second",
      metadata: "",
      expires: false,
    });
  });

  test("does not keep a key that never rests from being deleted", async () => {
    await change("atomic", "busy");
    await open("atomic", "busy", "Delete");
    await change("atomic", "busy");
    await user.click("#conflict input");
    await change("atomic", "busy");
    await user.see("#conflict label", "even if it changes again");
    await user.click("#conflict label:last-child input");
    justBeforeWrite(() => change("atomic", "busy"));
    await user.submit("dialog");
    await user.gone("dialog");
    expect((await read("atomic/busy")).status).toBe(404);
  });

  test.each(KINDS)("keeps a selected key, until the user agrees: %s", async (kind) => {
    const large = "l".repeat(20_000);
    for (const key of ["f/changed", "f/gone", "f/same", "f1"]) await change(kind, key);
    for (const key of ["f/large", "f/large-same"]) await change(kind, key, large);
    await site.open(`/#/data/${kind}?prefix=f`);
    for (const name of ["all of f/", "f1"]) await user.click(`[aria-label="Select ${name}"]`);
    await user.button("Delete selected");
    await user.see("dialog [type=submit]", "Delete 6 keys");
    for (const key of ["f/changed", "f1"]) await change(kind, key);
    await change(kind, "f/large", large);
    await cluster.fetch(`/v1/kv/${kind}/f/gone`, { method: "DELETE" });
    await refused();
    expect(await user.texts("#conflict li")).toEqual(["f1", "f/changed", "f/large"]);
    const names = async () => {
      const page = await cluster.fetch(`/v1/keys/${kind}?prefix=f`);
      return ((await page.json()) as { keys: { name: string }[] }).keys.map(({ name }) => name);
    };
    expect(await names()).toEqual(["f/changed", "f/large", "f1"]);
    await agree();
    expect(await names()).toEqual([]);
  });

  test("is not suspected of siblings, whose count, expiry and metadata a bulk delete lists", async () => {
    const context = (await put("plain/s/2", "first")).headers.get("gyre-context") ?? "";
    for (const body of ["a", "b"])
      await cluster.fetch("/v1/kv/plain/s/2", {
        method: "PUT",
        body,
        headers: { "gyre-context": context },
      });
    await put("plain/s/1?ttl=36000", "abc", "1");
    await site.open("/#/data/plain?prefix=s/");
    await user.click('[aria-label="Select all of s/"]');
    await user.button("Delete selected");
    await user.see(".doomed");
    expect(await user.texts(".doomed .soft")).toEqual([
      "3 B, with metadata, expires in 10 h",
      "1 B, 2 siblings",
    ]);
    await user.submit("dialog");
    await user.seeRows([]);
  });
});
