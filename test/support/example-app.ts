/** The application of docs/examples/app/, on the sources of this checkout. */
import { globSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import type { GyreClient } from "../../src/client/client.ts";
import type { RateLimiterOptions } from "../../src/client/coordination/rate-limit.ts";
import { withSources } from "./entry-points.ts";

const ROOT = resolve(import.meta.dirname, "../..");
export const EXAMPLE = join(ROOT, "docs/examples/app");

/** The limits that a tenant's requests are measured with. The first is the application's own. */
const LIMITERS = {
  local: undefined,
  fixed: { algorithm: "fixed", limit: 600, windowSeconds: 60, prefix: "limit:" },
} as const satisfies Record<string, RateLimiterOptions | undefined>;

export type Limiter = keyof typeof LIMITERS;

export interface ExampleApp {
  setUp(admin: GyreClient): Promise<void>;
  /** Creates a tenant, and returns its session's cookie. */
  signUp(gyre: GyreClient, name: string): Promise<string>;
  /** A request that does nothing but check the session, the tenant and the limit, and count the usage. */
  request(gyre: GyreClient, cookie: string, limiter: Limiter): Promise<void>;
}

/** Copies the application into an empty directory, where Node, Deno and Bun can run it. */
export function copyExample(directory: string): void {
  for (const name of globSync("*.ts", { cwd: EXAMPLE }))
    writeFileSync(join(directory, name), withSources(readFileSync(join(EXAMPLE, name), "utf8")));
  writeFileSync(join(directory, "package.json"), '{ "type": "module" }');
  symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));
}

/** Loads the application into this process, from a copy in an empty directory. */
export async function loadExample(directory: string): Promise<ExampleApp> {
  copyExample(directory);
  const load = (name: string) => import(pathToFileURL(join(directory, name)).href);
  const [{ createApp }, { setUp }] = [await load("app.ts"), await load("setup.ts")];
  const apps = { local: createApp(LIMITERS.local), fixed: createApp(LIMITERS.fixed) };
  const succeeded = async (response: Response): Promise<Response> => {
    if (response.ok) return response;
    throw new Error(`The example responded with ${response.status}: ${await response.text()}`);
  };
  return {
    setUp,
    async signUp(gyre, name) {
      const body = JSON.stringify({
        name,
        email: `${name}@example.com`,
        password: "correct horse",
      });
      const init = { method: "POST", headers: { "content-type": "application/json" }, body };
      const response = await succeeded(
        await apps.local.request("/signup", init, { gyre, address: name }),
      );
      return response.headers.get("set-cookie")?.split(";")[0] ?? "";
    },
    async request(gyre, cookie, limiter) {
      await succeeded(await apps[limiter].request("/tenant", { headers: { cookie } }, { gyre }));
    },
  };
}
