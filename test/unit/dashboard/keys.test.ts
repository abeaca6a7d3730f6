/** The data view on a fake node. */
import { describe, expect, test } from "bun:test";
import { all, one } from "../../support/page-user.ts";
import { lacksBrowser, problem, Site } from "./browser.ts";

/** JSON.parse and JSON.stringify would change each of these. */
const TEXTS = [
  '{"id":106242075399214372653,"n":[1.0,1e400,-0,0.1000000000000000055511]}',
  '{"b": "\\u00fc 100%", "2":1, "1":2, "b":9007199254740993}',
  "null",
];
/** A value that looks like the end of a multipart body, and an empty one. */
const SIBLING_VALUES = ["a\r\n\r\n--gyre--\r\n", "", "9007199254740993"];
/** Keys that a path or an input element would change. */
const ODD_KEYS = ["nul\u0000key", "line\r\nbreak", ".."];

describe.skipIf(lacksBrowser)("the data view in Chromium", () => {
  const site = new Site();
  const { user } = site;
  const openKey = (key: string) => site.open(`/#/data/default?${new URLSearchParams({ key })}`);
  const get = (key: string) =>
    site.world.call("GET", `/v1/kv/default?${new URLSearchParams({ key, conflict: "siblings" })}`);
  const stored = async (key: string) => {
    const response = await get(key);
    const metadata = decodeURIComponent(response.headers.get("gyre-metadata") ?? "");
    return [response.headers.get("content-type"), await response.text(), metadata];
  };
  const saveAs = async (type: string, fields = {}) => {
    await user.submit("dialog", { type, ...fields });
    await user.see(".value-head", type);
  };

  test("shows and saves exactly what is stored, also behind a proxy that rejects %00 in paths", async () => {
    for (const [index, metadata] of TEXTS.entries()) {
      site.store(ODD_KEYS[index] ?? "", metadata, { metadata });
      site.store("siblings", SIBLING_VALUES[index], { metadata });
    }
    site.intercept("/nul%00", () => new Response("Bad Request", { status: 400 }));
    await site.open();
    for (const [index, key] of ODD_KEYS.entries()) {
      const text = TEXTS[index] ?? "";
      await user.choose(key);
      await user.see(".metadata", text);
      if (text !== "null") await user.button("Raw");
      expect(await user.texts("pre, .metadata")).toEqual([text, text]);
      await user.button("Edit");
      await saveAs("text/saved");
      expect(await stored(key)).toEqual(["text/saved", text, text]);
    }
    await user.choose("siblings");
    await user.see(".sibling");
    const values = await user.texts("pre");
    expect(values.toSorted()).toEqual(SIBLING_VALUES.toSorted());
    expect(await user.texts(".metadata")).toEqual(
      values.map((value) => TEXTS[SIBLING_VALUES.indexOf(value)] ?? ""),
    );
    await user.click(`.sibling:nth-child(${values.indexOf("") + 1} of .sibling) .keep`);
    await saveAs("text/saved");
    expect(await stored("siblings")).toEqual(["text/saved", "", TEXTS[1] ?? ""]);
  });

  test("opens a link to a key, resolves its siblings, and deletes only after confirmation", async () => {
    for (const value of ["one", "two"]) site.store("../<b>", value);
    await openKey("../<b>");
    await user.seeRows(["../", "../<b>"]);
    await user.button("Keep this one");
    await user.submit("dialog", { value: "both" });
    await user.see("pre", "both");
    await user.button("Delete");
    await user.button("Cancel");
    await user.button("Delete");
    expect(site.count("DELETE")).toBe(0);
    await user.submit("dialog");
    await user.see("#detail", "no value");
    expect(site.world.store.puts.map((put) => put.context?.entries.length)).toEqual([2, 3]);
  });

  test("fetches a long value only as far as it is shown, and keeps it whole when another field is edited", async () => {
    const body = "a".repeat(3 * 1024 * 1024);
    await site.world.call("PUT", "/v1/kv/default/long", { body });
    let largestBytes = 0;
    site.intercept("/v1/", async (pass) => {
      const response = await pass();
      largestBytes = Math.max(largestBytes, Number(response.headers.get("content-length")));
      return response;
    });
    await openKey("long");
    await user.see("#detail", "The first 64");
    expect(largestBytes).toBeLessThan(1.1 * 1024 * 1024);
    await user.button("Edit");
    await user.see("#edit-note", "too long");
    await saveAs("text/x");
    expect((await (await get("long")).text()) === body).toBe(true);
  });

  // Regression: saving a value that expires made it permanent.
  test("shows the expiry, and keeps it and the line ends unless they are changed", async () => {
    const expires = Math.floor(Date.now() / 1000) + 10 * 3600;
    site.store("k", "a\r\nb", { expiresAtMs: expires * 1000 });
    await openKey("k");
    await user.see(".entry", "expires in 10 h");
    await user.button("Edit");
    await user.see("#edit-note", "It expires in 10 h");
    expect(await user.run(`Math.round(${one("[name=ttl]")}.value / 3600)`)).toBe(10);
    await saveAs("text/kept");
    expect((await get("k")).headers.get("gyre-expires")).toBe(String(expires));
    for (const [type, fields] of [
      ["text/changed", { ttl: "0" }],
      ["text/never", {}],
    ] as const) {
      await user.button("Edit");
      await saveAs(type, fields);
    }
    expect(site.count("&ttl=0")).toBe(2);
    expect(await stored("k")).toEqual(["text/never", "a\r\nb", ""]);
  });

  // Regression: editing one word turned every line end into LF.
  test("keeps the line ends of an edited value", async () => {
    site.store("k", "Hello\r\nAnn\rand\nBen\r\n");
    await openKey("k");
    await user.button("Edit");
    await saveAs("text/saved", { value: "Hello\nnew\nAnn\nand\nBo\n" });
    expect((await stored("k"))[1]).toBe("Hello\r\nnew\r\nAnn\rand\nBo\r\n");
  });

  test("asks before Escape or leaving the page discards a draft, and only if there is one", async () => {
    const draft = () => user.run(`${one("dialog[open] textarea")}?.value`);
    const prompts = site.page.prompts.length;
    site.store("k");
    await openKey("k");
    await user.button("Edit");
    await user.see("dialog[open]");
    await site.page.press("Escape");
    await user.gone("dialog");
    await user.button("Edit");
    await user.fill({ value: "draft" });
    await user.click("textarea");
    await site.page.press("Escape");
    await user.button("Keep editing");
    await user.see("textarea:focus");
    // The browser lets a page cancel only the first of these.
    for (let presses = 0; presses < 3; presses++) await site.page.press("Escape");
    await user.see("dialog[open] #discard");
    await user.go("#/tokens");
    await user.gone("#data");
    expect(await draft()).toBe("draft");
    await user.button("Discard");
    await user.gone("dialog");
    await openKey("k");
    expect(site.page.prompts.slice(prompts)).toEqual([]);
    await user.button("New key");
    await user.fill({ value: "draft" });
    await site.open("/livez");
    expect([site.page.prompts.slice(prompts), site.count("PUT")]).toEqual([["beforeunload"], 0]);
  });

  test("keeps a draft when a save gets no response, or its metadata is too long", async () => {
    await site.open();
    await user.button("New key");
    await user.submit("dialog", { key: "k", value: "draft", metadata: `"${"m".repeat(20_000)}"` });
    await user.see("dialog .error", "metadata is longer than 1024 bytes");
    // The HTTP server refuses these headers itself.
    await user.submit("dialog", { metadata: "", type: "t".repeat(20_000) });
    await user.see("dialog .error", "The headers are larger than 16 KiB (headers_too_large)");
    await site.holdTimeouts();
    site.intercept("&ttl=", () => new Promise(() => undefined));
    await user.submit("dialog", { type: "text/plain" });
    await site.requested("&ttl=");
    await user.run("timeOut()");
    await user.see("dialog .error", "may or may not have been made");
    await site.expectQuestions("textarea", "Keep editing");
  });

  test("asks before it replaces or deletes the end of a value that it has not shown", async () => {
    const body = "a".repeat(2 * 1024 * 1024);
    await site.world.call("PUT", "/v1/kv/default/long", { body });
    await openKey("long");
    await user.button("Delete");
    await user.see("#unseen", "deletes the end of the value");
    await user.button("Cancel");
    await user.button("Edit");
    await user.submit("dialog", { value: "short" });
    await user.see("dialog .error", "more than is shown");
    expect(site.count("PUT")).toBe(0);
    await user.see("#unseen", "2.0 MiB");
    await user.click("#unseen input");
    await user.submit("dialog");
    await user.see("#detail pre", "short");
  });

  test("says that a search without a result matches prefixes", async () => {
    site.store("cart:<b>ann");
    await site.open();
    await user.submit("#find", { "#prefix": "<b>ann" });
    await user.see(".tree", "No keys begin with “<b>ann”. A search matches only the start");
  });

  test("selects and deletes keys by touch on a phone, and shows what a closed folder has selected", async () => {
    const others = Array.from({ length: 90 }, (_, index) => `n${100 + index}`);
    for (const key of ["a/1", "a/2", ...others, "z"]) site.store(key);
    const tick = (name: string) => site.tap(`.tick:has([aria-label="Select ${name}"])`, 44);
    await site.page.resize(390, 700);
    await site.open();
    await user.choose("a/");
    await tick("a/1");
    await site.tap(".folder", 44);
    await user.see(".entry:has(:indeterminate)", "a/1 selected");
    await user.see("#selection", "1 key selected");
    await site.tap("#selection button", 44);
    await user.gone("#selection");
    await tick("all of a/");
    await user.run("scrollTo(0, document.documentElement.scrollHeight)");
    await tick("z");
    await user.see("#selection", "1 folder, 1 key selected");
    await user.run("scrollTo(0, 1500)");
    await site.tap("#selection .main", 44);
    await user.see("dialog [type=submit]", "Delete 3 keys");
    await site.tap("dialog [type=submit]", 44);
    await user.seeRows(others);
    await site.page.resize(1280, 800);
  });

  test("formats JSON, and keeps the input when it is invalid or the new key exists", async () => {
    site.store("taken", "{", { contentType: "application/json" });
    await openKey("taken");
    await user.see("#detail .warning", "Not valid JSON");
    await user.button("New key");
    await user.submit("dialog", { key: "taken", type: "application/json", value: '{"a":}' });
    await user.see("dialog .error", "JSON");
    await user.submit("dialog", { value: '{"a":1.0}' });
    await user.see("dialog .error", "already has a value");
    expect(site.count("PUT")).toBe(0);
    await user.submit("dialog", { key: "new" });
    await user.see("pre", '{\n  "a": 1.0\n}');
    expect(await stored("new")).toEqual(["application/json", '{"a":1.0}', ""]);
    await user.button("Edit");
    await user.button("Format");
    await saveAs("application/x+json");
    expect((await stored("new"))[1]).toBe('{\n  "a": 1.0\n}');
  });

  test("previews an uploaded SVG without running its script, and shows HTML as text", async () => {
    const script = "top.ran = true; fetch('/ran')";
    const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="33" height="9" onload="${script}"><script>${script}</script><image href="/ran"/></svg>`;
    site.store("k", svg, { contentType: "text/html" });
    await openKey("k");
    await user.see("pre", svg);
    await user.button("Edit");
    await user.run(`{
      const transfer = new DataTransfer();
      transfer.items.add(new File([${JSON.stringify(svg.replace("33", "44"))}], "a.svg", { type: "image/svg+xml" }));
      Object.assign(${one("[name=file]")}, { files: transfer.files }).dispatchEvent(new Event("change"));
    }`);
    await user.submit("dialog");
    await user.until(`${one("#detail img[src^='data:']")}?.naturalWidth === 44`);
    expect(await user.texts("#detail :is(svg, script, iframe, object, embed)")).toEqual([]);
    expect([await user.run("window.ran"), site.count("/ran")]).toEqual([undefined, 0]);
  });

  // Regression: a key opened beside the first row, out of view for a user who had scrolled down.
  test("has a clicked key in view in a narrow and in a wide window, focuses it, and gives the focus back", async () => {
    const odd = [" \u202ea\n", "<script>document.title = 'owned'</script>", "k".repeat(512)];
    const keys = [...odd, ...Array.from({ length: 90 }, (_, index) => `n${100 + index}`)];
    for (const [index, key] of keys.entries()) site.store(key, `value ${index}.`);
    await site.open("/#/data/default?split=");
    await user.seeRows(keys);
    expect(await user.texts(".hidden-text")).toEqual(["\u2423", "\\u{202e}", "\\u{a}"]);
    const isInView = (selector: string) =>
      user.run(
        `(({ top, bottom, height }) => height > 0 && top >= 0 && bottom <= innerHeight && document.documentElement.scrollWidth <= innerWidth)(${one(selector)}.getBoundingClientRect())`,
      );
    for (const width of [380, 1280]) {
      await site.page.resize(width, 700);
      for (const index of [0, 1, 2, 40, 92]) {
        await user.choose(keys[index] ?? "");
        await user.see("pre", `value ${index}.`);
        expect([
          index,
          await isInView("pre"),
          await isInView("h2:focus"),
          await isInView(".name[aria-current=true]"),
        ]).toEqual([index, true, true, width > 1000]);
        expect((await user.texts(".facts"))[0]).toMatch(/answered by\d+ of \d+ owners/);
        await site.page.press("Escape");
        await user.until(`document.activeElement === ${all(".name")}[${index}]`);
      }
    }
  });

  test("is operated by keyboard", async () => {
    for (const key of ["a/1", "a/2", "b"]) site.store(key);
    const press = async (...keys: string[]) => {
      for (const key of keys) await site.page.press(key);
    };
    await site.open();
    await user.seeRows(["a/", "b"]);
    await user.run(`${one(".name")}.focus()`);
    await press("ArrowUp", "ArrowRight");
    await user.seeRows(["a/", "a/1", "a/2", "b"]);
    await press("ArrowRight", "ArrowDown", "x");
    expect(await user.texts(".tick:has(:checked) + .name")).toEqual(["2"]);
    await press("ArrowLeft", "ArrowLeft");
    await user.seeRows(["a/", "b"]);
    await press("End", "Enter");
    await user.see("pre", "b");
    await press("/");
    await user.see("#prefix:focus");
  });

  test("retries a list that fails while nodes are down", async () => {
    site.store("a");
    const restore = site.intercept("/v1/keys/", () => problem(503, "c", "2 of 3 answered"));
    await site.open();
    await user.see("#keys", "2 of 3 answered (c, r). Trying again.");
    restore();
    await user.seeRows(["a"]);
  });

  test("polls where a proxy hides the watch", async () => {
    site.intercept("/v1/watch/", () => problem(404, "route_not_found"));
    await site.open();
    await user.see("#liveness", "cannot watch");
    await user.see("#keys", "No keys");
    await site.requested("/v1/keys/", 2);
    site.store("a");
    await user.seeRows(["a"]);
  });

  test("gives up a watch that floods it", async () => {
    const events = 'event: delete\ndata: {"key":"k"}\n\n'.repeat(3000);
    site.intercept(
      "/v1/watch/",
      () => new Response(events, { headers: { "content-type": "text/event-stream" } }),
    );
    await site.open();
    await user.see("#liveness", "many changes");
  });

  describe("a late response", () => {
    const show = (key: string) => user.choose(key).then(() => user.see("pre", key));
    const start = async () => {
      for (const key of ["a", "b"]) site.store(key);
      await site.world.call("PUT", "/v1/namespaces/other");
      await site.open();
      await user.see("#detail", "Choose a key");
    };

    test("for a key, its owners or a list does not replace what was chosen since", async () => {
      await start();
      await site.late(
        "key=a",
        () => user.choose("a"),
        () => show("b"),
      );
      expect(await user.texts("#detail :is(h2, pre)")).toEqual(["b", "b"]);
      await site.late(
        "/explain/",
        () => user.button("Where does it live?"),
        () => show("a"),
      );
      expect(await user.texts("#owners")).toEqual([]);
      const find = (prefix: string) => user.submit("#find", { "#prefix": prefix });
      await site.late(
        "keys/default?prefix=a",
        () => find("a"),
        () => find("b").then(() => user.seeRows(["b"])),
      );
      expect(await user.texts(".name")).toEqual(["b"]);
    });

    test("before a new key is saved changes neither what is saved nor where", async () => {
      await start();
      await user.button("New key");
      await site.late(
        "key=c",
        () => user.submit("dialog", { key: "c", value: "first", type: "text/first" }),
        async () => {
          await user.button("Close");
          await user.button("Close anyway");
          await user.fill({ "#namespace": "other" });
          await user.button("New key");
        },
      );
      await user.until("fetch('/v1/kv/default/c').then((response) => response.ok)");
      expect(await stored("c")).toEqual(["text/first", "first", ""]);
      expect(await user.run(`[location.hash, ${one("dialog")}.open]`)).toEqual([
        "#/data/other",
        true,
      ]);
    });

    // Regression: Edit and Delete beside a key of one namespace wrote to the other one.
    test("with the namespaces leaves the one that is chosen, and the key of the other closed", async () => {
      await start();
      await show("a");
      // A refused name makes the page read the namespaces again.
      await user.button("New namespace");
      await site.late(
        "/v1/namespaces",
        () => user.submit("dialog", { name: "?" }),
        async () => {
          await user.button("Cancel");
          await user.button("Discard");
          await user.fill({ "#namespace": "other" });
          await user.see("#detail", "Choose a key");
        },
      );
      expect(await user.texts("#namespace :checked, #actions")).toEqual(["other"]);
    });
  });
});
