/** The guide's recipes in Next.js, with and without Cache Components. Each mode is one application, built once. */
import assert from "node:assert/strict";
import { stripTypeScriptTypes } from "node:module";
import { join } from "node:path";
import { createClient } from "../../../../src/client/client.ts";
import { namespaceOf, until } from "../adapters/setup.ts";
import { check, finish } from "../harness.ts";
import {
  CONFORMANCE,
  createApplication,
  type Files,
  filesIn,
  ROOT,
  run,
  sectionOf,
  start,
  textAt,
} from "./application.ts";

const NEXT = join(CONFORMANCE, "node_modules/next/dist/bin/next");
const READ = 'gyre.getText("banner")';
const COALESCED = 'coalesced.getText("banner")';

/** A page that shows what `read` resolves to. `first` begins its function, and `top` its module. */
function page(read: string, { top = "", first = "" } = {}): string {
  return `import { cacheLife, unstable_cache } from "next/cache";
    import { connection } from "next/server";
    import { coalesced, gyre, limiter } from "../../gyre.js";
    ${top}
    export default async function Page() { ${first}; return <h1>{String(await ${read})}</h1>; }`;
}

/** The code in the guide's table that begins like this, with another lifetime than a minute. */
function recipe(begin: string, seconds = 3600): string {
  const spans = sectionOf("platforms.md", "Without Cache Components").split("`");
  const code = spans.find((span) => span.startsWith(begin));
  assert(code, `The guide has no recipe with ${begin}`);
  return code.replace("60", String(seconds));
}

/** The banner is "built" during the build, and "changed" before the first request. */
async function deploy(cacheComponents: boolean, pages: Files) {
  const options = (await namespaceOf("atomic"))(0);
  const client = createClient(options);
  const [, route = ""] = /```ts\n(.*?)```/s.exec(sectionOf("platforms.md", "Next.js")) ?? [];
  // With `agentUpgrade`, a build would ask the network for newer versions.
  const experimental = { cpus: 1, agentUpgrade: false, turbopackFileSystemCacheForBuild: false };
  const config = {
    cacheComponents,
    partialPrefetching: cacheComponents,
    experimental,
    turbopack: { root: ROOT },
  };
  const folder = createApplication({
    "next.config.mjs": `export default ${JSON.stringify(config)};`,
    "jsconfig.json": "{}",
    "gyre.js": `import { createClient } from "gyre-client";
      import { coalesce } from "gyre-client/coalesce";
      import { createRateLimiter } from "gyre-client/rate-limit";
      const options = ${JSON.stringify(options)};
      export const gyre = createClient(options);
      export const coalesced = createClient({ ...options, coalesce });
      export const limiter = createRateLimiter(gyre, { prefix: "limit:", limit: 100, algorithm: "sliding", windowSeconds: 60 });`,
    "app/layout.js": `import { Suspense } from "react";
      export default ({ children }) => <html><body><Suspense>{children}</Suspense></body></html>;`,
    "app/profiles/[id]/route.js": stripTypeScriptTypes(route).replace(
      /\{ endpoints: .*\}/,
      JSON.stringify(options),
    ),
    "app/plain/page.js": page(READ),
    "app/fresh/page.js": page('gyre.getText("banner", { fresh: true })'),
    "app/caught/page.js": page(`${READ}.catch(() => "fallback")`),
    "app/add/page.js": page('gyre.add("adds", 1).then(({ value }) => value)'),
    "app/claim/page.js": page('gyre.put("claim", "1", { ifNoneMatch: "*" }).then(() => "mine")'),
    "app/route/route.js": `import { gyre } from "../../gyre.js";
      export const GET = async () => new Response("<h1>" + await ${READ} + "</h1>");`,
    ...pages,
  });
  await client.put("banner", "built");
  await run(folder, [NEXT, "build"]);
  await client.put("banner", "changed");
  const url = await start(folder, [NEXT, "start", "--hostname", "127.0.0.1"]);
  const shown = async (path: string, tag = "h1"): Promise<string | undefined> =>
    new RegExp(`<${tag}>(.*?)</${tag}>`).exec(await textAt(`${url}/${path}`))?.[1];
  return { client, url, shown };
}

type Site = Awaited<ReturnType<typeof deploy>>;

interface Expected {
  readonly kept: readonly string[];
  readonly renewed: readonly string[];
  readonly current: readonly string[];
}

async function checkSite(mode: string, { client, url, shown }: Site, expected: Expected) {
  await check(`${mode}: the build writes nothing, and each request does`, async () => {
    for (const key of ["adds", "claim", "views"])
      assert.equal(await client.getText(key), undefined);
    assert.deepEqual([await shown("add"), await shown("add")], ["1", "2"]);
    assert.equal(await shown("claim"), "mine");
  });
  await check(`${mode}: the guide's route stores a profile and returns the latest`, async () => {
    assert.equal((await fetch(`${url}/profiles/7`)).status, 404);
    for (const body of ['{"v":1}', '{"v":2}']) {
      assert.equal((await fetch(`${url}/profiles/7`, { method: "PUT", body })).status, 204);
      assert.equal(await textAt(`${url}/profiles/7`), body);
    }
  });
  for (const path of expected.kept)
    await check(`${mode}: /${path} keeps the value of the build`, async () => {
      assert.deepEqual([await shown(path), await shown(path)], ["built", "built"]);
    });
  for (const path of expected.renewed)
    await check(`${mode}: /${path} is renewed after its lifetime`, async () => {
      await client.put("banner", path);
      await until(async () => (await shown(path)) === path);
    });
  for (const path of ["plain", "fresh", "caught", "route", ...expected.current])
    await check(`${mode}: /${path} shows every change`, async () => {
      for (const value of [`${path} 1`, `${path} 2`]) {
        await client.put("banner", value);
        assert.equal(await shown(path), value);
      }
    });
}

async function withCacheComponents(): Promise<void> {
  const cached = { first: '"use cache"' };
  const mixed = { top: `async function cached() { "use cache"; return await ${COALESCED}; }` };
  const site = await deploy(true, {
    ...filesIn(sectionOf("platforms.md", "With Cache Components")),
    "app/cached/page.js": page(READ, cached),
    "app/cached-coalesced/page.js": page(
      `Promise.all([${COALESCED}, coalesced.get("k")]).then(([a]) => a)`,
      cached,
    ),
    "app/brief/page.js": page(READ, {
      first: '"use cache"; cacheLife({ revalidate: 1, expire: 3600 })',
    }),
    "app/mixed/page.js": page(
      'Promise.all([coalesced.get("k"), cached()]).then(([, b]) => b)',
      mixed,
    ),
    "app/mixed-current/page.js": page(
      `Promise.all([cached(), ${COALESCED}]).then(([, b]) => b)`,
      mixed,
    ),
    "app/limited/page.js": page(`limiter.limit("all").then(() => ${READ})`, {
      first: "await connection()",
    }),
    "app/drop/route.js": `import { revalidateTag } from "next/cache";
      export function POST() { revalidateTag("banner", { expire: 0 }); return new Response(); }`,
  });
  const { client, url, shown } = site;
  await checkSite("Cache Components", site, {
    kept: ["cached", "cached-coalesced", "mixed"],
    renewed: ["brief"],
    current: ["mixed-current", "limited"],
  });
  await check(
    "the guide's page counts views, and keeps its banner until the tag is dropped",
    async () => {
      assert.deepEqual(
        [await shown("", "p"), await shown("", "p"), await shown("")],
        ["1", "2", "built"],
      );
      await client.put("banner", "dropped");
      await fetch(`${url}/drop`, { method: "POST" });
      await until(async () => (await shown("")) === "dropped");
    },
  );
}

async function withoutCacheComponents(): Promise<void> {
  const forced = recipe("export const dynamic");
  const lifetime = recipe("export const revalidate", 1);
  const site = await deploy(false, {
    "app/static/page.js": page(READ, { top: forced }),
    "app/renewed/page.js": page(READ, { top: forced + lifetime }),
    "app/revalidate-alone/page.js": page(READ, { top: recipe("export const revalidate") }),
    "app/wrapped/page.js": page(`${recipe("unstable_cache")}()`),
    "app/wrapped-brief/page.js": page(
      `${recipe("unstable_cache", 1).replace('["banner"]', '["brief"]')}()`,
    ),
    // The page's read is made in the same tick as a cached one, and after it.
    "app/mixed-current/page.js": page(`entered.promise.then(() => ${COALESCED})`, {
      first: `const entered = Promise.withResolvers();
        const read = () => { const text = coalesced.getText("k"); entered.resolve(); return text; };
        void unstable_cache(read, [crypto.randomUUID()])()`,
    }),
    "app/edge/page.js": page(READ, { top: 'export const runtime = "edge";' }),
    "app/edge-add/page.js": page(`gyre.add("edge", 1).then(() => ${READ})`, {
      top: 'export const runtime = "edge";',
    }),
  });
  await checkSite("no Cache Components", site, {
    kept: ["static", "wrapped"],
    renewed: ["renewed", "wrapped-brief"],
    current: ["revalidate-alone", "mixed-current", "edge", "edge-add"],
  });
}

await Promise.all([
  check("an application with Cache Components builds and starts", withCacheComponents),
  check("an application without Cache Components builds and starts", withoutCacheComponents),
]);
finish();
