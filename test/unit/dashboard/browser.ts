/** One Chromium and one listener for the tests of a `describe`. Each test gets a new fake node. */
import { afterAll, afterEach, beforeAll, beforeEach, expect } from "bun:test";
import { listenClient } from "../../../runtimes/http-server/listen-node.ts";
import type { Listener } from "../../../runtimes/http-server/listener.ts";
import { utf8Encode } from "../../../src/core/base/bytes.ts";
import { dotOf, siblingOf } from "../../support/arbitraries.ts";
import { type BrowserPage, CHROMIUM, openPage, patiently } from "../../support/chromium.ts";
import { createHttpWorld, type HttpWorld } from "../../support/http-world.ts";
import { one, userOf } from "../../support/page-user.ts";

// The listener is Node's; a browser is the same whoever serves it.
export const lacksBrowser = CHROMIUM === undefined || "Bun" in globalThis || "Deno" in globalThis;

type Handler = HttpWorld["app"]["fetch"];

export function problem(status: number, code: string, detail = "refused"): Response {
  const headers = { "content-type": "application/problem+json" };
  return Response.json({ status, code, detail, requestId: "r" }, { status, headers });
}

export class Site {
  page!: BrowserPage;
  world!: HttpWorld;
  /** The fake node, unless a test sets another. */
  handler!: Handler;
  /** Methods and URLs of this test's requests. */
  requests: string[] = [];
  readonly user = userOf(() => this.page);
  #listener!: Listener;
  #actor = 10;

  constructor() {
    let complaints = 0;
    beforeAll(async () => {
      const fetch: Handler = (request, info) => {
        this.requests.push(`${request.method} ${request.url}`);
        return this.handler(request, info);
      };
      this.#listener = await listenClient({ host: "127.0.0.1", port: 0, fetch });
      this.page = await openPage("about:blank");
      await this.page.resize(1280, 800);
    }, 120_000);
    beforeEach(async () => {
      this.world = await createHttpWorld();
      this.handler = (request, info) => this.world.app.fetch(request, info);
      this.requests = [];
      complaints = this.page.complaints.length;
    });
    afterEach(async () => {
      await this.page.run("sessionStorage.clear(); localStorage.clear()");
      // Ends the page's polls, and keeps its process for the next test.
      await this.open("/livez");
      expect(this.page.complaints.slice(complaints)).toEqual([]);
    });
    afterAll(async () => {
      await this.page.close();
      await this.#listener.close(0);
    });
  }

  open(target = "/"): Promise<void> {
    return this.page.goto(this.#listener.url + target);
  }

  count(part: string): number {
    return this.requests.filter((each) => each.includes(part)).length;
  }

  /** Adds a sibling to a key of the fake node. */
  store(key: string, text = key, fields: Parameters<typeof siblingOf>[1] = {}): void {
    const dot = dotOf(this.#actor++, 0, 1);
    const value = utf8Encode(text);
    const sibling = siblingOf(dot, { value, valueBytes: value.length, ...fields });
    this.world.store.merge(this.world.key(key), { context: [dot], siblings: [sibling] });
  }

  /** Answers the requests whose URL contains `part`, until the result is called. */
  intercept(
    part: string,
    respond: (pass: () => Promise<Response>) => Response | Promise<Response>,
  ): () => void {
    const inner = this.handler;
    let isActive = true;
    this.handler = (request, info) => {
      const pass = async () => await inner(request, info);
      return isActive && request.url.includes(part) ? respond(pass) : pass();
    };
    return () => {
      isActive = false;
    };
  }

  /** `act` makes the page request a URL that contains `part`. Its response arrives only after `meanwhile`. */
  async late(
    part: string,
    act: () => Promise<unknown>,
    meanwhile: () => Promise<unknown>,
  ): Promise<void> {
    // Held in the page, where an abort of the request can no longer drop it.
    await this.page.run(`{
      const realFetch = fetch;
      window.release = null;
      window.fetch = async (url, init) => {
        if (!url.includes("${part}")) return realFetch(url, init);
        window.fetch = realFetch;
        const response = await realFetch(url, init);
        const bytes = await response.arrayBuffer();
        response.arrayBuffer = () => new Promise((resolve) => { window.release = () => resolve(bytes); });
        return response;
      };
    }`);
    await act();
    await this.user.until("release !== null");
    await meanwhile();
    await this.page.run(
      "release(); new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)))",
    );
  }

  /** Hits the middle of an element as a finger would. Fails if it is off the screen, covered, or below `sizeMin` px. */
  async tap(selector: string, sizeMin = 24): Promise<void> {
    await this.user.see(selector);
    const { x, y, ...found } = (await this.page.run(`((it) => {
      const { left, top, right, bottom, width, height } = it.getBoundingClientRect();
      const [x, y] = [left + width / 2, top + height / 2];
      const isOnScreen = left >= 0 && top >= 0 && right <= innerWidth && bottom <= innerHeight;
      return { x, y, isOnScreen, isOnTop: it.contains(document.elementFromPoint(x, y)), isLarge: Math.min(width, height) >= ${sizeMin} };
    })(${one(selector)})`)) as { x: number; y: number };
    expect([selector, found]).toEqual([
      selector,
      { isOnScreen: true, isOnTop: true, isLarge: true },
    ]);
    await this.page.tap(x, y);
  }

  /** Tries each way out of the open dialog, and expects `selector` to stay in it. The last way leaves the page. */
  async expectQuestions(selector: string, keep: string): Promise<void> {
    const { page, user } = this;
    const prompts = page.prompts.length;
    for (const leave of [
      () => user.click(".dialog-foot [type=button]"),
      () => page.press("Escape"),
    ]) {
      await leave();
      await user.button(keep);
      await user.gone("#discard");
    }
    await page.tap(1, 1);
    await user.go("#/cluster");
    await user.see("#regions");
    await user.see(`dialog[open] ${selector}`);
    await this.open("/livez");
    expect(page.prompts.slice(prompts)).toEqual(["beforeunload"]);
  }

  /** Lets `timeOut()` in the page end the timeouts that have begun so far. */
  async holdTimeouts(): Promise<void> {
    await this.page.run(`{
      let timer = new AbortController();
      AbortSignal.timeout = () => timer.signal;
      window.timeOut = () => { timer.abort(); timer = new AbortController(); };
    }`);
  }

  async requested(part: string, times = 1): Promise<void> {
    await patiently(`${part} was requested`, () => this.count(part) >= times);
  }
}
