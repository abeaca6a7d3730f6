/**
 * A headless Chromium over its own debugging protocol: enough to open a page and run JavaScript in it as a person's
 * browser would. No driver package, because this is the one test that needs one.
 */
import { Buffer } from "node:buffer";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";

export const CHROMIUM = [
  "/usr/bin/chromium",
  "/usr/bin/chromium-browser",
  "/usr/bin/google-chrome",
].find((path) => existsSync(path));

/** No update checks, telemetry or crash reports. */
const OFFLINE_FLAGS = [
  "--disable-background-networking",
  "--disable-breakpad",
  "--disable-component-update",
  "--disable-domain-reliability",
  "--disable-sync",
  "--no-first-run",
];
/** The browser's own handling of these keys needs more than their names. */
const KEYS: Readonly<Record<string, object>> = {
  Enter: { text: "\r", windowsVirtualKeyCode: 13 },
  Escape: { windowsVirtualKeyCode: 27 },
};
/** Above and below an element in its picture. */
const MARGIN_PX = 12;
const POLL_MS = 50;
const PATIENCE_MS = 30_000;

export interface BrowserPage {
  /** The value of an expression, awaited; `undefined` for what JSON cannot hold. */
  run(expression: string): Promise<unknown>;
  /** Resolves with the first truthy value of the expression. */
  until(expression: string): Promise<unknown>;
  /** Reloads the page. Resolves when the new page has loaded; until then an evaluation may reach either page. */
  reload(): Promise<void>;
  /** Loads a URL afresh, even if only its fragment is new. */
  goto(url: string): Promise<void>;
  /** Presses a key, named as in `KeyboardEvent.key`. */
  press(key: string): Promise<void>;
  /** Presses and releases the mouse at a point of the window, so that it hits whatever is on top there. */
  tap(x: number, y: number): Promise<void>;
  setColourScheme(scheme: "light" | "dark"): Promise<void>;
  /** Shows another tab, and so hides this one, while `act` runs. */
  whileHidden(act: () => Promise<unknown>): Promise<void>;
  /** Makes the window this large, in CSS pixels. */
  resize(width: number, height: number): Promise<void>;
  /** A PNG of the whole page, or of the strip around `selector`. `scale` is image pixels per CSS pixel. */
  screenshot(scale: number, selector?: string): Promise<Uint8Array>;
  /** Errors of scripts and refusals of the Content-Security-Policy so far. */
  readonly complaints: readonly string[];
  /** The types of the browser's own prompts so far, such as `beforeunload`. Each was accepted. */
  readonly prompts: readonly string[];
  close(): Promise<void>;
}

interface Message {
  readonly id?: number;
  readonly method?: string;
  readonly params?: Record<string, unknown>;
  readonly result?: Record<string, unknown>;
  readonly error?: { readonly message: string };
}

/** REQUIRES: CHROMIUM. */
export async function openPage(url: string): Promise<BrowserPage> {
  const profile = mkdtempSync(join(tmpdir(), "gyre-chromium-"));
  const sandbox = process.getuid?.() === 0 ? ["--no-sandbox"] : [];
  const child = spawn(
    CHROMIUM ?? "",
    [
      "--headless",
      ...OFFLINE_FLAGS,
      "--remote-debugging-port=0",
      `--user-data-dir=${profile}`,
      ...sandbox,
      "about:blank",
    ],
    { stdio: ["ignore", "ignore", "pipe"] },
  );
  // Do not wait for "exit": its helper processes hold the same pipe, and write to the profile a little longer.
  const ended = new Promise((resolve) => child.once("close", resolve));
  const connection = await connect(await debuggerUrl(child));
  const complaints: string[] = [];
  const prompts: string[] = [];
  const loaded = new Set<unknown>();
  connection.onEvent = ({ method, params }) => {
    if (method === "Page.lifecycleEvent" && params?.["name"] === "load") {
      loaded.add(params["loaderId"]);
    }
    if (method === "Page.javascriptDialogOpening") {
      prompts.push(String(params?.["type"]));
      void connection.send("Page.handleJavaScriptDialog", { accept: true }, session);
    }
    if (method === "Runtime.exceptionThrown" || method === "Audits.issueAdded") {
      complaints.push(JSON.stringify(params));
    }
  };
  const created = await connection.send("Target.createTarget", { url: "about:blank" });
  const attached = await connection.send("Target.attachToTarget", {
    targetId: created["targetId"],
    flatten: true,
  });
  const session = String(attached["sessionId"]);
  for (const domain of ["Runtime", "Page", "Audits"]) {
    await connection.send(`${domain}.enable`, {}, session);
  }
  // A background page is not rendered, and a dialog fires its close event only when it is rendered.
  await connection.send("Page.bringToFront", {}, session);
  await connection.send("Page.setLifecycleEventsEnabled", { enabled: true }, session);
  const load = async (to = url): Promise<void> => {
    const { loaderId } = await connection.send("Page.navigate", { url: to }, session);
    if (loaderId !== undefined) {
      await patiently(`${to} has loaded`, () => loaded.has(loaderId));
      return;
    }
    // Only the fragment is new. A reload before the page has it would load the old address.
    await until(`location.href === ${JSON.stringify(new URL(to).href)}`);
    const loads = loaded.size;
    await run("void setTimeout(() => location.reload())");
    await patiently(`${to} has reloaded`, () => loaded.size > loads);
  };
  const press = async (key: string): Promise<void> => {
    await connection.send(
      "Input.dispatchKeyEvent",
      { type: "keyDown", key, ...KEYS[key] },
      session,
    );
    await connection.send("Input.dispatchKeyEvent", { type: "keyUp", key }, session);
  };
  const tap = async (x: number, y: number): Promise<void> => {
    for (const type of ["mousePressed", "mouseReleased"]) {
      const event = { type, x, y, button: "left", clickCount: 1 };
      await connection.send("Input.dispatchMouseEvent", event, session);
    }
  };
  const setColourScheme = async (value: string): Promise<void> => {
    const features = [{ name: "prefers-color-scheme", value }];
    await connection.send("Emulation.setEmulatedMedia", { features }, session);
  };
  const whileHidden = async (act: () => Promise<unknown>): Promise<void> => {
    const { targetId } = await connection.send("Target.createTarget", { url: "about:blank" });
    try {
      await act();
    } finally {
      await connection.send("Target.closeTarget", { targetId });
      await connection.send("Page.bringToFront", {}, session);
    }
  };

  const run = async (expression: string): Promise<unknown> => {
    const response = await connection.send(
      "Runtime.evaluate",
      { expression, awaitPromise: true, returnByValue: true, userGesture: true },
      session,
    );
    if (response["exceptionDetails"] !== undefined) {
      throw new Error(`${expression}: ${JSON.stringify(response["exceptionDetails"])}`);
    }
    return (response["result"] as { value?: unknown }).value;
  };
  const until = (expression: string) => patiently(expression, () => run(expression));
  const resize = async (width: number, height: number): Promise<void> => {
    const metrics = { width, height, deviceScaleFactor: 1, mobile: false };
    await connection.send("Emulation.setDeviceMetricsOverride", metrics, session);
  };
  const screenshot = async (scale: number, selector?: string): Promise<Uint8Array> => {
    const strip = `(({ top, height }) => ({ y: top + scrollY - ${MARGIN_PX}, height: height + ${2 * MARGIN_PX} }))(
      document.querySelector(${JSON.stringify(selector)}).getBoundingClientRect())`;
    const whole = "{ y: 0, height: document.documentElement.scrollHeight }";
    // The capture has no scrollbar, so the page fills all of innerWidth.
    const size = await run(`({ width: innerWidth, ...${selector === undefined ? whole : strip} })`);
    const clip = { x: 0, ...(size as object), scale };
    const params = { clip, captureBeyondViewport: true };
    const { data } = await connection.send("Page.captureScreenshot", params, session);
    return Buffer.from(String(data), "base64");
  };
  const close = async (): Promise<void> => {
    // It may exit without responding.
    connection.send("Browser.close", {}).catch(() => undefined);
    const impatient = setTimeout(() => {
      child.kill("SIGKILL");
      child.stderr.destroy();
    }, PATIENCE_MS);
    await ended;
    clearTimeout(impatient);
    rmSync(profile, { recursive: true, force: true, maxRetries: 3 });
  };
  await load().catch(async (error: unknown) => {
    await close();
    throw error;
  });
  return {
    run,
    until,
    reload: load,
    goto: load,
    press,
    tap,
    setColourScheme,
    whileHidden,
    resize,
    screenshot,
    complaints,
    prompts,
    close,
  };
}

/** Resolves with the first truthy result of `poll`. */
export async function patiently(what: string, poll: () => unknown): Promise<unknown> {
  for (let waited = 0; waited < PATIENCE_MS; waited += POLL_MS) {
    const value = await poll();
    if (value) return value;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  throw new Error(`Still not so after ${PATIENCE_MS} ms: ${what}`);
}

/** Chromium says where it listens in one line on standard error. */
function debuggerUrl(child: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = "";
    child.once("error", reject);
    child.once("exit", () => reject(new Error(`Chromium ended: ${text}`)));
    child.stderr?.on("data", (chunk: Uint8Array) => {
      text += String(chunk);
      const url = /DevTools listening on (ws:\S+)/.exec(text)?.[1];
      if (url !== undefined) resolve(url);
    });
  });
}

interface Connection {
  send(
    method: string,
    params: Record<string, unknown>,
    sessionId?: string,
  ): Promise<Record<string, unknown>>;
  onEvent: (message: Message) => void;
}

function connect(url: string): Promise<Connection> {
  const socket = new WebSocket(url);
  const waiting = new Map<number, (message: Message) => void>();
  let count = 0;
  const connection: Connection = {
    onEvent: () => undefined,
    send: (method, params, sessionId) =>
      new Promise((resolve, reject) => {
        const id = ++count;
        waiting.set(id, ({ result, error }) => {
          if (error === undefined) resolve(result ?? {});
          else reject(new Error(`${method}: ${error.message}`));
        });
        socket.send(JSON.stringify({ id, method, params, sessionId }));
      }),
  };
  socket.addEventListener("message", (event) => {
    const message = JSON.parse(String(event.data)) as Message;
    if (message.id === undefined) connection.onEvent(message);
    else waiting.get(message.id)?.(message);
  });
  socket.addEventListener("close", () => {
    for (const response of waiting.values())
      response({ error: { message: "Chromium has hung up" } });
  });
  return new Promise((resolve, reject) => {
    socket.addEventListener("open", () => resolve(connection));
    socket.addEventListener("error", () => reject(new Error(`Cannot connect to ${url}`)));
  });
}
