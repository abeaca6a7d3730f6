/** The data view on a whole node, with its watch. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { patiently } from "../../support/chromium.ts";
import { LiveCluster } from "../../support/live-cluster.ts";
import { all } from "../../support/page-user.ts";
import { lacksBrowser, problem, Site } from "./browser.ts";

describe.skipIf(lacksBrowser)("the live data view in Chromium", () => {
  const site = new Site();
  const { user } = site;
  let cluster: LiveCluster;
  beforeAll(async () => {
    cluster = await LiveCluster.start(7070, ["eu"]);
  });
  beforeEach(() => {
    site.handler = cluster.nodes[0]?.fetch ?? site.handler;
  });
  afterAll(() => cluster.stop());

  const put = (key: string, body = "") =>
    cluster.fetch(`/v1/kv/default/${key}`, { method: "PUT", body });
  const watchers = (count: number) =>
    patiently(`${count} watchers`, async () =>
      (await (await cluster.fetch("/metrics")).text()).includes(`\ngyre_watchers ${count}\n`),
    );
  const createNamespace = async (fields: Record<string, string>, label: string) => {
    await user.button("New namespace");
    await user.submit("dialog", fields);
    await user.see("#namespace :checked", label);
  };

  test("follows puts, deletes and expiries in the tree and in the open key", async () => {
    await put("f:a", "first");
    await site.open("/#/data/default?prefix=f&key=f:a");
    await user.see("#liveness", "Live");
    await user.seeRows(["f:", "f:a"]);
    // Only the watch can bring these.
    const restore = site.intercept("/v1/keys/", () => problem(503, "unavailable"));
    for (const key of ["f:a", "f:b/c", "f:d"]) await put(key, "second");
    await user.seeRows(["f:", "f:a", "f:b/", "f:d"]);
    await user.see("pre", "second");
    restore();
    for (const key of ["f:b/c", "f:d"])
      await cluster.fetch(`/v1/kv/default/${key}`, { method: "DELETE" });
    await put("f:a?ttl=0.5");
    await user.seeRows([]);
    await user.see("#detail", "no value");
  });

  test("holds one stream, and none while it is hidden or other windows have too many", async () => {
    await site.open();
    for (const prefix of "stuvwxyz") {
      await user.go(`#/data/default?prefix=${prefix}`);
      await site.requested(`/v1/watch/default?prefix=${prefix}`);
    }
    await user.see("#liveness", "Live");
    await watchers(1);
    await site.page.whileHidden(() => watchers(0).then(() => put("z")));
    await user.seeRows(["z"]);
    await user.go("#/tokens");
    await user.run(
      "Promise.all([0, 1, 2].map((slot) => new Promise((held) => navigator.locks.request('gyre-watch-' + slot, () => new Promise(() => held())))))",
    );
    await user.click("#views a");
    await user.see("#liveness", "save connections");
    await user.seeRows(["z"]);
    await watchers(0);
  });

  test("deletes exactly the keys that were confirmed, and goes on after a failure", async () => {
    const keys = ["b0", "b1", "b10", ...Array.from({ length: 230 }, (_, index) => `b/${index}`)];
    const body = JSON.stringify({ ops: keys.map((key) => ({ op: "put", key, value: "" })) });
    await cluster.fetch("/v1/batch/default", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body,
    });
    await site.open("/#/data/default?prefix=b");
    await user.choose("b/");
    await user.button("Load more");
    await user.until(`${all(".name")}.length === 203`);
    for (const label of ["all of b/", "b1"]) await user.click(`[aria-label="Select ${label}"]`);
    await user.button("Delete selected");
    await user.button("Delete 231 keys");
    await user.see("dialog .error", "to confirm");
    // Those that have read the versions.
    expect(site.count("/v1/batch/")).toBe(2);
    await user.button("Show 131 more");
    await user.until(`${all(".doomed .mono")}.length === 231`);
    site.requests = [];
    await put("b/later");
    site.intercept("/v1/batch/", async (pass) => {
      const batch = site.count("/v1/batch/");
      if (batch === 2) return Response.json({ results: Array(31).fill({ status: 403 }) });
      const text = await (await pass()).text();
      // A batch that fails only in part is continued without asking.
      return new Response(batch === 3 ? text.replace('"status":204', '"status":503') : text);
    });
    await user.submit("dialog", { confirmation: "default" });
    await user.see("dialog .error", "200 of 231 keys deleted");
    await user.submit("dialog");
    await user.seeRows(["b/", "b/later", "b0", "b10"]);
    await user.gone("dialog");
    expect(site.count("/v1/batch/")).toBe(4);
  });

  test("a bulk delete takes half of the namespace's rate limit", async () => {
    const limit = (requestsPerSecondPerNode: number | null) =>
      cluster.fetch("/v1/namespaces/paced", {
        method: "PUT",
        body: JSON.stringify({ requestsPerSecondPerNode }),
      });
    await limit(null);
    for (let i = 0; i < 11; i++)
      await cluster.fetch(`/v1/kv/paced/p/${i}`, { method: "PUT", body: "" });
    await limit(20);
    await site.open("/#/data/paced");
    await user.click('[aria-label="Select all of p/"]');
    await user.button("Delete selected");
    await user.button("Delete 11 keys");
    await user.gone("dialog");
    // Two read the versions.
    expect(site.count("/v1/batch/")).toBe(4);
    await cluster.fetch("/v1/namespaces/paced", { method: "DELETE" });
  });

  // Regression: one failed batch ended the delete, and one without a response hung it.
  test("retries a bulk delete whose batch gets no response or fails as a whole", async () => {
    await put("r/1");
    await site.open("/#/data/default?prefix=r");
    await user.click('[aria-label="Select all of r/"]');
    await site.holdTimeouts();
    await user.button("Delete selected");
    await user.see(".doomed", "r/1");
    site.requests = [];
    const failures = [
      new Promise<Response>(() => undefined),
      Response.json({ results: [{ status: 503 }] }),
    ];
    site.intercept("/v1/batch/", (pass) => failures.shift() ?? pass());
    await user.button("Delete 1 key");
    await site.requested("/v1/batch/");
    await site.late(
      "/v1/batch/",
      () => user.run("timeOut()"),
      () => user.see("dialog .warning", "Trying again"),
    );
    await user.gone("dialog");
    await user.seeRows([]);
  });

  // Regression: the page showed an ordinary value while gets returned 404.
  test("warns of a value that is concurrent with a delete, until it is saved", async () => {
    const context = (await put("raced", "first")).headers.get("gyre-context") ?? "";
    await site.open("/#/data/default?key=raced");
    await put("raced", "second");
    await cluster.fetch("/v1/kv/default/raced", {
      method: "DELETE",
      headers: { "gyre-context": context },
    });
    await user.see("#detail .warning", "concurrent");
    expect((await cluster.fetch("/v1/kv/default/raced")).status).toBe(404);
    await site.open("/#/data/default?prefix=raced");
    await user.choose("raced");
    await user.button("Edit");
    await user.submit("dialog");
    await user.gone("#detail .warning");
    expect(await (await cluster.fetch("/v1/kv/default/raced")).text()).toBe("second");
  });

  test("brings back the row of a key when the delete that the watch reports only hides its value", async () => {
    const context = (await put("hidden", "first")).headers.get("gyre-context") ?? "";
    await put("hidden", "second");
    await site.open("/#/data/default?prefix=hidden");
    await user.see("#liveness", "Live");
    await user.seeRows(["hidden"]);
    const headers = { "gyre-context": context };
    await cluster.fetch("/v1/kv/default/hidden", { method: "DELETE", headers });
    await put("hidden2");
    await user.seeRows(["hidden", "hidden2"]);
  });

  // Regression: saving silently hid the other write behind a sibling.
  test("warns of each change to the key while it is edited, and replaces only what the user accepts", async () => {
    const read = () => cluster.fetch("/v1/kv/default/shared?conflict=siblings");
    await put("shared", "first");
    await site.open("/#/data/default?key=shared");
    await user.button("Edit");
    await user.fill({ value: "mine" });
    await put("shared", "theirs");
    await user.see("#conflict pre", "theirs");
    await user.click("#conflict input");
    await cluster.fetch("/v1/kv/default/shared", { method: "DELETE" });
    await user.see("#conflict", "deleted");
    await put("shared", "theirs again");
    await user.submit("dialog");
    await user.see("dialog .error", "Not saved");
    expect(await (await read()).text()).toBe("theirs again");
    await user.see("#conflict pre", "theirs again");
    await user.click("#conflict input:not(:checked)");
    await user.submit("dialog");
    await user.gone("dialog");
    expect(await (await read()).text()).toBe("mine");
  });

  // Regression: the second attempt reused the idempotency key, and got the first one's refusal.
  test("repeats a refused add once the value is a number", async () => {
    const set = (body: string) => cluster.fetch("/v1/kv/sums/n", { method: "PUT", body });
    await cluster.fetch("/v1/namespaces/sums", { method: "PUT", body: '{"kind":"atomic"}' });
    await set("text");
    await site.open("/#/data/sums?key=n");
    await user.button("Add");
    await user.submit("dialog");
    await user.see("dialog .error", "not_a_number");
    await set("41");
    await user.submit("dialog");
    await user.see("pre", "42");
  });

  test("creates an atomic namespace, does not overwrite a changed key, and adds, touches and takes", async () => {
    const add = () => cluster.fetch("/v1/kv/exact/stock?add=1200", { method: "POST" });
    await site.open();
    await createNamespace({ name: "exact", kind: "atomic" }, "exact (atomic)");
    const revision = (await add()).headers.get("gyre-revision");
    await user.choose("stock");
    await user.see(".facts", `revision${revision}`);
    await user.button("Edit");
    await add();
    // The dialog and the panel each read the key, and the next dialog opens with what the panel has.
    await user.see("dialog pre", "2400");
    await user.see("#detail pre", "2400");
    await user.submit("dialog", { value: "lost" });
    await user.see("dialog .error", "has changed");
    await user.button("Cancel");
    await user.button("Discard");
    for (const [button, fields, selector, text] of [
      ["Edit", { value: "70" }, "pre", "70"],
      ["Add", { amount: "-2" }, "pre", "68"],
      ["Touch", { ttl: "36000" }, ".facts", "in 10 h"],
      ["Take", {}, "dialog pre", "68"],
    ] as const) {
      await user.gone("dialog");
      await user.button(button);
      await user.submit("dialog", fields);
      await user.see(selector, text);
    }
    await user.see("#detail", "no value");
    await user.see("dialog", "The value that you took");
    await site.expectQuestions("pre", "Keep it open");
  });

  test("creates a namespace of counters, which can be added to and not edited", async () => {
    await site.open();
    await user.button("New namespace");
    await user.submit("dialog", { name: "default", ttl: "1" });
    await user.see("dialog .error", "exists");
    await user.button("Cancel");
    await user.button("Discard");
    await createNamespace(
      { name: "hits", kind: "counters", window: "31622400", copies: "eu=1" },
      "hits (counters",
    );
    await user.button("New key");
    await user.submit("dialog", { key: "home", amount: "1200" });
    await user.see(".facts", "total1,200");
    expect(await user.texts("#actions button")).toEqual(["Add", "Delete", "Where does it live?"]);
    await user.button("Where does it live?");
    await user.see("#owners", "1200 @");
    // Regression: a deleted counter still counted as a key.
    await cluster.fetch("/v1/kv/hits/other?add=1", { method: "POST" });
    await user.button("Delete");
    await user.submit("dialog");
    await user.gone("dialog");
    await user.go("#/usage");
    await user.until(
      `${all("#usage tr")}.some(({ cells }) => cells[0].textContent === "hits" && cells[1].textContent === "1")`,
    );
  });

  test("creates an atomic namespace", async () => {
    await site.open();
    await user.button("New namespace");
    await user.fill({ name: "ledger", kind: "atomic" });
    await user.submit("dialog");
    await user.see("#namespace :checked", "ledger (atomic)");
  });

  test("creates a namespace with partition keys, and shows a key's as text", async () => {
    await site.open();
    await user.button("New namespace");
    await user.fill({ name: "users", delimiter: ">", depth: "2" });
    await user.see("#partition-key-sample", "a>b> will");
    await user.submit("dialog");
    await user.see("#namespace :checked", 'users (partition key ">", depth 2)');
    for (const [key, text] of [
      ["<b><i>x", "Partition key: <b><i> ("],
      ["<b>x", "too few delimiters"],
    ] as const) {
      await user.gone("dialog");
      await user.button("New key");
      await user.submit("dialog", { key, value: "v" });
      await user.gone("dialog");
      await user.gone("#owners");
      await user.button("Where does it live?");
      await user.see("#partition-key", text);
    }
  });
});
