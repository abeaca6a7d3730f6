/** `gyre top`, and the usage and limits in `gyre namespace`. */
import { beforeEach, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
});

/** A node that refuses the fields and routes of this version, as released ones do. */
function useReleasedNode(): void {
  const server = serverOf(world);
  platform.servers.set(ORIGIN, (request) => {
    const field = /"(bytesMax|protected)"/.exec(new TextDecoder().decode(request.body))?.[1];
    if (field !== undefined) {
      const problem = {
        type: "/docs#bad_request",
        code: "bad_request",
        detail: `Unknown field "${field}": want`,
      };
      return Promise.resolve(Response.json(problem, { status: 400 }));
    }
    return server({ ...request, target: request.target.replace(/\/(usage|top)$/, "/none") });
  });
}

test("top prints the busiest keys as text that a terminal cannot execute, and names missing members", async () => {
  for (const key of ["a%1B%5B2J", "a%1B%5B2J", "b"])
    await world.call("GET", `/v1/kv/default/${key}`);
  expect(await platform.run("top")).toBe(0);
  expect(platform.outText().split("\n")).toEqual([
    "REQUESTS/S  NAMESPACE  KEY",
    "2           default    a\\u001b[2J",
    "",
    "REQUESTS/S  NAMESPACE",
    "3           default",
    "",
    "REQUESTS/S  TOKEN   NAME",
    "3           (none)",
    "Missing from these figures: node 00000000 does not respond",
    "",
  ]);
});

test("top redraws a terminal until it is stopped", async () => {
  platform.stdoutIsTerminal = true;
  const server = serverOf(world);
  let requests = 0;
  platform.servers.set(ORIGIN, (request) => {
    if (++requests === 3) for (const stop of platform.stopListeners) stop("SIGINT");
    return server(request);
  });
  expect(await platform.run("top")).toBe(0);
  expect(platform.outText().split("\u001b[2J")).toHaveLength(3);
});

test("namespace set takes sizes with units, and list shows usage and limits", async () => {
  world.usedBytes = 2048;
  const limits = [
    "--bytes-max",
    "1.5GiB",
    "--requests-per-second-per-node",
    "50",
    "--protected",
    "true",
  ];
  expect(await platform.run("namespace", "set", "default", ...limits)).toBe(0);
  expect(world.settings.get(1)).toMatchObject({ bytesMax: 1.5 * 2 ** 30, auditWrites: false });
  await platform.run("namespace", "list");
  expect(platform.outText()).toMatch(
    /plain +10 +2\.0 KiB +0 +0 +1\.5 GiB, 50\/s per node, protected\n$/,
  );
  await platform.run("namespace", "set", "default", "--bytes-max", "none");
  expect(world.settings.get(1)?.bytesMax).toBe(null);
});

test.each(["1GB", "-1", "", "GiB"])("--bytes-max refuses %j", async (size) => {
  expect(await platform.run("namespace", "set", "default", `--bytes-max=${size}`)).toBe(2);
  expect(platform.errText()).toContain("--bytes-max");
});

test("with a released node, list and defaults work, and the rest asks for an upgrade", async () => {
  useReleasedNode();
  expect(await platform.run("namespace", "list")).toBe(0);
  expect(platform.outText()).not.toContain("KEYS");
  expect(
    await platform.run("namespace", "create", "a", "--protected", "false", "--bytes-max", "none"),
  ).toBe(0);
  expect(await platform.run("namespace", "set", "a", "--bytes-max", "5")).toBe(1);
  expect(await platform.run("top")).toBe(1);
  expect(platform.errText()).toMatch(
    /without the setting bytesMax: upgrade[\s\S]*too old for this command/,
  );
});
