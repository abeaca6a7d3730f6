import { describe, expect, test } from "bun:test";
import { listenClient } from "../../runtimes/http-server/listen-node.ts";
import { utf8Encode } from "../../src/core/base/bytes.ts";
import { CHANGE_SCRIPT } from "../../src/dashboard/change-script.ts";
import { CLUSTER_SCRIPT } from "../../src/dashboard/cluster-script.ts";
import { dashboardPage } from "../../src/dashboard/page.ts";
import { SCRIPT } from "../../src/dashboard/script.ts";
import { dotOf, siblingOf } from "../support/arbitraries.ts";
import { type BrowserPage, CHROMIUM, openPage } from "../support/chromium.ts";
import { SETTLED } from "../support/fake-ring.ts";
import { createHttpWorld, NODE_B } from "../support/http-world.ts";

const { html, script } = dashboardPage();
const HIDDEN_PAGE = { hidden: true, querySelectorAll: () => [] };
/** Until then, the content above the keys may still grow. */
const DRAWN = "!document.getElementById('ring').hidden";
const HERE = { pathname: "/" };

describe("the dashboard's page", () => {
  test("has a script that parses and ends no element early", () => {
    expect(() => new Function(script)).not.toThrow();
    expect(script).not.toContain("</");
    expect(html.split("<script>")[1]?.split("</script>")[0]).toBe(script);
  });

  test("has every element that its script asks for, once", () => {
    const asked = new Set([...script.matchAll(/\$\("([\w-]+)"\)/g)].map((match) => match[1]));
    expect(asked.size).toBeGreaterThan(20);
    for (const id of asked) expect(html.split(` id="${id}"`)).toHaveLength(2);
  });

  test("sends requests below the path that it is served under", () => {
    expect(script).toMatch(/request\(at\("\/v1/);
    expect(script).not.toMatch(/request\("/);
  });

  // Regression: a cluster with access tokens never showed its rebalance.
  test("fetches in one place, which adds the token", () => {
    expect(script.match(/\bfetch\(/g)).toHaveLength(1);
  });

  test("puts text into the page only as text", () => {
    expect(script).not.toMatch(/innerHTML|outerHTML|insertAdjacentHTML|document\.write|eval\(/);
  });
});

/** The script of nodes and ring over a page of empty elements. */
function scriptOverStubs(fetch: () => Promise<unknown>) {
  const elements = new Map<string, { textContent: string; hidden: boolean }>();
  const element = () => ({
    textContent: "",
    hidden: true,
    addEventListener: () => undefined,
    replaceChildren: () => undefined,
    childNodes: [],
    append: () => undefined,
  });
  const createElement = element;
  const getElementById = (id: string) => {
    const found = elements.get(id) ?? element();
    elements.set(id, found);
    return found;
  };
  const run = new Function(
    "document",
    "location",
    "fetch",
    "setTimeout",
    `${CHANGE_SCRIPT}; ${CLUSTER_SCRIPT}; return { poll, showError };`,
  );
  // Hidden, so that it does not poll by itself.
  const document = { ...HIDDEN_PAGE, getElementById, createElement };
  const script = run(document, HERE, fetch, () => undefined);
  const summary = getElementById("summary");
  return { ...script, summary, banner: getElementById("banner") } as {
    poll(): Promise<void>;
    showError(text: string): void;
    readonly summary: { readonly textContent: string };
    readonly banner: { readonly textContent: string; readonly hidden: boolean };
  };
}

describe("the dashboard's banner", () => {
  test("keeps the error of a failed save across polls, and reports an outage only while it lasts", async () => {
    let isUp = true;
    const cluster = { nodes: [], layout: { version: 1, state: "stable" } };
    const script = scriptOverStubs(() =>
      isUp ? Promise.resolve({ ok: false, json: () => cluster }) : Promise.reject(new TypeError()),
    );
    script.showError("Not saved: the disk is full");
    await script.poll();
    expect(script.banner).toMatchObject({
      textContent: "Not saved: the disk is full",
      hidden: false,
    });
    expect(script.summary.textContent).toBe("not in a cluster yet");
    isUp = false;
    await script.poll();
    expect(script.summary.textContent).toContain("no response");
    expect(script.banner.textContent).toContain("not responding");
    isUp = true;
    await script.poll();
    expect(script.banner).toMatchObject({ textContent: "", hidden: true });
  });
});

describe("a rebalance", () => {
  const code = `${CHANGE_SCRIPT}; return changeTexts;`;
  const changeTexts = new Function("number", "bytes", code)(String, (size: number) => `${size} B`);
  const [a, b] = SETTLED.members;
  const copying = {
    ...{ ...SETTLED, state: "copying", unitsAtFirst: 40, unitsLeft: 20, unitsInWave: 10 },
    bytesLeft: 5000,
    progress: 0.6,
    waits: { why: "copying", for: [b?.id] },
    members: [a, { ...b, role: "joins", unitsToCopy: 10, unitsCopied: 4, bytesPerSecond: 100 }],
  };

  test("shows the joining node, the progress, and the node it waits for", () => {
    expect(changeTexts(copying)).toEqual([
      "00000000 joins",
      "60 %; 20 shards (about 5000 B) to go; 100 B/s; waiting for 00000000 to copy its new shards",
    ]);
    const away = { ...copying, waits: { why: "away", for: [b?.id] } };
    expect(changeTexts(away)[1]).toMatch(/waiting for 00000000, which is down$/);
    const paused = { ...copying, state: "paused", waits: { why: "paused", for: [] } };
    expect(changeTexts(paused)[1]).toMatch(/stopped by an operator$/);
  });

  test("shows the handoff, and how long it has been blocked", () => {
    const stalled = {
      unitsLeft: 0,
      rowsToHandOff: 7,
      stalls: [{}],
      stalledMs: 12_000,
      members: [],
    };
    expect(changeTexts({ ...copying, ...stalled })[1]).toBe(
      "60 %; 7 rows to hand off; blocked for 12 s",
    );
  });

  test("names nodes that wait to join", () => {
    const newcomers = [{ id: b?.id, url: "", takenInMs: 1500, reason: "" }];
    expect(changeTexts({ ...SETTLED, newcomers })).toEqual(["00000000 joins in 2 s", ""]);
  });
});

/** Opens the editor on a value, types into it, saves, and returns the query of the put. */
async function saved(
  expires: number | null,
  type: (field: (id: string) => { value: string; textContent: string }) => void,
): Promise<URLSearchParams> {
  const elements = new Map<string, ReturnType<typeof element>>();
  const element = () => ({
    value: "",
    textContent: "",
    returnValue: "",
    close: (): void => undefined,
    replaceChildren: () => undefined,
    addEventListener(event: string, act: () => void) {
      if (event === "close") this.close = act;
    },
    showModal() {
      type(getElementById);
      this.returnValue = "save";
      this.close();
    },
  });
  const getElementById = (id: string) => {
    const found = elements.get(id) ?? element();
    elements.set(id, found);
    return found;
  };
  const puts: string[] = [];
  const fetch = (url: string, init?: { readonly method?: string }) => {
    if (init?.method === "PUT") puts.push(url);
    return Promise.resolve({ ok: false, json: () => Promise.resolve({}) });
  };
  const document = { ...HIDDEN_PAGE, getElementById, addEventListener: () => undefined };
  const code = `${SCRIPT}; return editKey;`;
  const editKey = new Function("document", "location", "fetch", "setTimeout", "Option", code)(
    document,
    HERE,
    fetch,
    () => undefined,
    Object,
  );
  const value = utf8Encode("v");
  const sibling = { value, size: 1, contentType: "text/plain", metadata: null, expires };
  await editKey({ key: "k", context: null, siblings: [sibling] }, sibling);
  expect(puts).toHaveLength(1);
  return new URL(puts[0] ?? "", "http://node").searchParams;
}

describe("the dashboard's editor", () => {
  // Edit and Delete beside a key of one namespace wrote to the other one.
  test("is gone with its key when another namespace is chosen", () => {
    const elements = new Map<string, ReturnType<typeof element>>();
    const element = () => ({
      value: "",
      children: [] as unknown[],
      onChange: (): void => undefined,
      replaceChildren(...children: unknown[]) {
        this.children = children;
      },
      addEventListener(event: string, act: () => void) {
        if (event === "change") this.onChange = act;
      },
    });
    const getElementById = (id: string) => {
      const found = elements.get(id) ?? element();
      elements.set(id, found);
      return found;
    };
    const document = { ...HIDDEN_PAGE, getElementById, addEventListener: () => undefined };
    const fetch = () => new Promise(() => undefined);
    const run = new Function("document", "location", "fetch", "setTimeout", SCRIPT);
    run(document, HERE, fetch, () => undefined);
    getElementById("detail").replaceChildren("a key", "Edit", "Delete");
    getElementById("namespace").onChange();
    expect(getElementById("detail").children).toEqual([]);
  });

  // Saving a value that expires made it permanent.
  test("keeps when a value expires unless the seconds are changed, and shows them", async () => {
    const expires = Math.floor(Date.now() / 1000) + 5000;
    let note = "";
    const kept = await saved(expires, (field) => {
      expect(Math.abs(Number(field("edit-ttl").value) - 5000)).toBeLessThan(100);
      note = field("edit-note").textContent;
      field("edit-value").value = "other";
    });
    expect(note).toContain("It expires");
    expect([kept.get("expires"), kept.get("ttl")]).toEqual([String(expires), null]);
    const changed = await saved(expires, (field) => {
      field("edit-ttl").value = "0";
    });
    expect([changed.get("expires"), changed.get("ttl")]).toEqual([null, "0"]);
  });

  test("leaves a value that never expires so", async () => {
    const kept = await saved(null, (field) => expect(field("edit-note").textContent).toBe(""));
    expect([kept.get("expires"), kept.get("ttl")]).toEqual([null, "0"]);
  });
});

// The listener is Node's; a browser is the same whoever serves it.
const isNode = !("Bun" in globalThis || "Deno" in globalThis);

describe.skipIf(CHROMIUM === undefined || !isNode)("the dashboard in Chromium", () => {
  test("lists, shows and resolves siblings, deletes only after confirmation, and obeys its CSP", async () => {
    const world = await createHttpWorld();
    for (const actor of [10, 11]) {
      const dot = dotOf(actor, 0, 1);
      const value = utf8Encode(`writer ${actor}`);
      const sibling = siblingOf(dot, { value, valueBytes: value.length });
      world.store.merge(world.key("../<b>"), { context: [dot], siblings: [sibling] });
    }
    const listener = await listenClient({
      host: "127.0.0.1",
      port: 0,
      fetch: (request, info) => world.app.fetch(request, info),
    });
    const page = await openPage(`${listener.url}/`);
    try {
      await page.until(DRAWN);
      await resolveSiblings(page);
      await deleteWhenToldTwice(page);
      expect(await page.run("document.getElementById('summary').textContent")).toContain(
        "1 of 2 nodes up",
      );
      expect(page.complaints).toEqual([]);
    } finally {
      await page.close();
      await listener.close(0);
    }
    expect(world.store.puts.map((put) => put.context?.entries.length)).toEqual([2, 3]);
  }, 60_000);
});

describe.skipIf(CHROMIUM === undefined || !isNode)("a rebalance in Chromium", () => {
  test("is shown while it goes on", async () => {
    const world = await createHttpWorld();
    const round = { unitsAtFirst: 16, unitsLeft: 8, unitsInWave: 8, bytesLeft: 1024 };
    world.ring.views = [{ ...SETTLED, state: "copying", progress: 0.5, ...round }];
    const listener = await listenClient({
      host: "127.0.0.1",
      port: 0,
      fetch: (request, info) => world.app.fetch(request, info),
    });
    const page = await openPage(`${listener.url}/`);
    try {
      await page.until("document.getElementById('change')?.hidden === false");
      expect(await page.run("document.getElementById('change-bar').value")).toBe(0.5);
      expect(await page.run("document.getElementById('change-note').textContent")).toBe(
        "50 %; 8 shards (about 1.0 KiB) to go",
      );
      const stall = {
        cause: "disk-full",
        node: NODE_B,
        reason: "<b> is full",
        advice: "Free it",
      } as const;
      world.ring.views = [{ ...SETTLED, state: "copying", ...round, stalls: [stall] }];
      await page.until(
        "document.getElementById('change-stalls').textContent === '<b> is full. Free it'",
      );
      world.ring.views = [SETTLED];
      await page.until("document.getElementById('change').hidden");
      expect(page.complaints).toEqual([]);
    } finally {
      await page.close();
      await listener.close(0);
    }
  }, 60_000);
});

describe.skipIf(CHROMIUM === undefined || !isNode)("the API page in Chromium", () => {
  test("is no wider than a phone, whatever is opened", async () => {
    const world = await createHttpWorld();
    const listener = await listenClient({
      host: "127.0.0.1",
      port: 0,
      fetch: (request, info) => world.app.fetch(request, info),
    });
    const page = await openPage(`${listener.url}/docs`);
    try {
      await page.resize(380, 700);
      await page.until("document.querySelectorAll('details').length > 10");
      await page.run("document.querySelectorAll('details').forEach((call) => (call.open = true))");
      const { scrollWidth, clientWidth } = (await page.run(
        "(({ scrollWidth, clientWidth }) => ({ scrollWidth, clientWidth }))(document.documentElement)",
      )) as { readonly scrollWidth: number; readonly clientWidth: number };
      expect(scrollWidth).toBe(clientWidth);
    } finally {
      await page.close();
      await listener.close(0);
    }
  }, 60_000);
});

describe.skipIf(CHROMIUM === undefined || !isNode)("a key that is clicked in Chromium", () => {
  // Regression: it opened beside the first key, out of view for a user who had scrolled down.
  test("is in view in a wide and in a narrow window, has the focus, and gives it back", async () => {
    const world = await createHttpWorld();
    const odd = ["<script>document.title = 'owned'</script>", " \u202ea\n", "k".repeat(512)];
    const keys = [...odd, ...Array.from({ length: 90 }, (_, index) => `n${100 + index}`)];
    for (const [index, key] of keys.entries()) {
      const dot = dotOf(10, 0, index + 1);
      const value = utf8Encode(`value of ${index}`);
      const sibling = siblingOf(dot, { value, valueBytes: value.length });
      world.store.merge(world.key(key), { context: [dot], siblings: [sibling] });
    }
    const listener = await listenClient({
      host: "127.0.0.1",
      port: 0,
      fetch: (request, info) => world.app.fetch(request, info),
    });
    const page = await openPage(`${listener.url}/`);
    try {
      await page.until(DRAWN);
      for (const [width, height] of [
        [1280, 800],
        [380, 700],
      ] as const) {
        await page.resize(width, height);
        await page.until(`document.querySelectorAll('#keys .name').length === ${keys.length}`);
        for (const index of [0, 1, 2, 40, 92]) {
          const name = `document.querySelectorAll('#keys .name')[${index}]`;
          await page.run(`${name}.scrollIntoView(); ${name}.focus(); ${name}.click()`);
          const key = await page.run(`${name}.title`);
          await page.until(`document.activeElement.tagName === 'H3' && ${name}.ariaCurrent`);
          expect(await page.run(SHOWN)).toBe(`value of ${keys.indexOf(String(key))}`);
          const box = "document.querySelector('#detail pre').getBoundingClientRect()";
          const isSeen = await page.run(`${box}.top >= 0 && ${box}.bottom <= innerHeight`);
          expect([width, index, isSeen]).toEqual([width, index, true]);
          // In a wide window it opens beside the list, and the clicked key stays in view.
          const top = Number(await page.run(`${name}.getBoundingClientRect().top`));
          if (width > 1000) expect([index, top > -2 && top < height]).toEqual([index, true]);
          expect(await page.run("document.documentElement.scrollWidth <= innerWidth")).toBe(true);
          await page.run(
            "document.activeElement.dispatchEvent(new KeyboardEvent('keydown', { key: 'Escape', bubbles: true }))",
          );
          expect(await page.run(`document.activeElement === ${name}`)).toBe(true);
        }
      }
      expect(
        await page.run(
          "[...document.querySelectorAll('.hidden-text')].map((one) => one.textContent)",
        ),
      ).toEqual(["\u2423", "\\u{202e}", "\\u{a}"]);
      const facts = "document.querySelector('#detail .facts').textContent";
      expect(await page.run(facts)).toMatch(/answered by\d+ of \d+ owners/);
      await standsOut(page);
      await comesBack(page);
      expect(page.complaints).toEqual([]);
    } finally {
      await page.close();
      await listener.close(0);
    }
  }, 60_000);
});

describe.skipIf(CHROMIUM === undefined || !isNode)("a long value in Chromium", () => {
  test("is fetched only as far as it is shown, and kept whole when another field is edited", async () => {
    const world = await createHttpWorld();
    const body = new Uint8Array(3 * 1024 * 1024).fill(0x61);
    await world.call("PUT", "/v1/kv/default/long", { body });
    let sentBytes = 0;
    const listener = await listenClient({
      host: "127.0.0.1",
      port: 0,
      fetch: async (request, info) => {
        const response = await world.app.fetch(request, info);
        sentBytes += Number(response.headers.get("content-length") ?? 0);
        return response;
      },
    });
    const page = await openPage(`${listener.url}/`);
    try {
      await page.until("document.querySelector('#keys .name')");
      await page.run("document.querySelector('#keys .name').click()");
      const detail = "document.querySelector('#detail').textContent";
      await page.until(`${detail}.includes('The first 64')`);
      expect(sentBytes).toBeLessThan(1.1 * 1024 * 1024);
      await page.run(
        "[...document.querySelectorAll('#detail button')].find((one) => one.textContent === 'Edit').click()",
      );
      expect(await page.run("document.getElementById('edit-note').textContent")).toContain(
        "too long",
      );
      await page.run("document.getElementById('edit-type').value = 'text/x'");
      await page.run("document.querySelector('#edit button[value=save]').click()");
      await page.until(`${detail}.includes('text/x')`);
      expect(page.complaints).toEqual([]);
    } finally {
      await page.close();
      await listener.close(0);
    }
    const got = await world.call("GET", "/v1/kv/default/long");
    expect(got.headers.get("content-type")).toBe("text/x");
    expect(Buffer.compare(Buffer.from(await got.arrayBuffer()), body)).toBe(0);
  }, 60_000);
});

/** A list fails while too many nodes are down. The page retries by itself. */
async function comesBack(page: BrowserPage): Promise<void> {
  await page.run(`
    const realFetch = fetch;
    window.fetch = (url, init) => {
      if (!url.startsWith("/v1/keys/")) return realFetch(url, init);
      window.fetch = realFetch;
      return Promise.resolve(Response.json({ detail: "2 of 3 answered", code: "c", requestId: "r" }, { status: 503 }));
    };
    document.querySelector("#find button").click()`);
  const note = "document.getElementById('keys-note').textContent";
  await page.until(`${note} === '2 of 3 answered (c, r). Trying again.'`);
  await page.until(`${note} === '93 keys'`);
}

/** The world's second node is down. */
async function standsOut(page: BrowserPage): Promise<void> {
  expect(await page.run("document.title")).toBe("(1 down) Gyre");
  expect(await page.run("document.getElementById('summary').className")).toBe("trouble");
  const card = "getComputedStyle(document.querySelector('.node.down'))";
  expect(await page.run(`${card}.opacity`)).toBe("1");
  expect(await page.run(`${card}.backgroundColor`)).not.toBe(
    await page.run("getComputedStyle(document.querySelector('.node.up')).backgroundColor"),
  );
  // After two responses the page has been redrawn at least once, and the link keeps the focus.
  const polls =
    "performance.getEntriesByType('resource').filter((one) => one.name.endsWith('/v1/cluster')).length";
  await page.run("window.link = document.querySelector('.node a'); window.link.focus()");
  const before = Number(await page.run(polls));
  await page.until(`${polls} >= ${before + 2}`);
  expect(await page.run("document.activeElement === window.link")).toBe(true);
}

const press = (selector: string): string =>
  `document.querySelector(${JSON.stringify(selector)}).click()`;
const SHOWN = "document.querySelector('#detail pre')?.textContent";

async function resolveSiblings(page: BrowserPage): Promise<void> {
  expect(await page.until("document.querySelector('#keys .name')?.textContent")).toBe("../<b>");
  await page.run(press("#keys .name"));
  await page.until("document.querySelectorAll('.sibling').length === 2");
  await page.run(press(".sibling button"));
  await page.run("document.getElementById('edit-value').value = 'both'");
  await page.run(press("#edit button.main"));
  await page.until(`${SHOWN} === 'both'`);
  expect(await page.run("document.querySelectorAll('.sibling').length")).toBe(0);
}

async function deleteWhenToldTwice(page: BrowserPage): Promise<void> {
  await page.run(press("#detail .danger"));
  await page.until("document.getElementById('confirm').open");
  const closed =
    "document.getElementById('confirm').addEventListener('close', resolve, { once: true })";
  const keep = press("#confirm button:not(.danger)");
  await page.run(`new Promise((resolve) => { ${closed}; ${keep}; }).then(() => true)`);
  expect(await page.run(SHOWN)).toBe("both");
  await page.run(press("#detail .danger"));
  await page.until("document.getElementById('confirm').open");
  await page.run(press("#confirm .danger"));
  await page.until("document.getElementById('detail').textContent.includes('no value')");
}
