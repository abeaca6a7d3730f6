/** `gyre cluster can-stop` on whole nodes in virtual time. test/e2e/doctor.test.ts runs it against a release. */
import { expect, test } from "bun:test";
import { createFakePlatform, type FakeServer } from "../../../support/cli-platform.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const urlOf = (index: number): string => `http://10.0.0.${index + 1}:7070`;

/** Changes or replaces a node's response. */
type Rewrite = (target: string, response: Response) => Promise<Response> | Response;

/** As a node responds before the reports of the members have reached it. */
const withoutReports: Rewrite = async (target, response) => {
  if (target !== "/v1/cluster") return response;
  const isReported = (name: string): boolean => name === "links" || name === "isReady";
  const text = await response.text();
  return Response.json(JSON.parse(text, (name, value) => (isReported(name) ? undefined : value)));
};

async function start(advertise: (index: number) => string = urlOf, regions = ["eu", "us", "ap"]) {
  const cluster = await DistantCluster.start(regions, 2, { open: true }, (options, index) => ({
    ...options,
    config: { ...options.config, url: advertise(index) },
  }));
  const rewrites = new Map<number, Rewrite>();
  const asked = new Set<number>();
  const environment: Record<string, string> = { GYRE_URL: urlOf(0) };
  const serverOf =
    (index: number): FakeServer =>
    async ({ target }) => {
      asked.add(index);
      const response = await cluster.live.fetch(target, {}, index);
      return (await rewrites.get(index)?.(target, response)) ?? response;
    };
  const run = async (...argv: string[]) => {
    const platform = Object.assign(createFakePlatform(), { clock: cluster.clock, environment });
    for (const index of regions.keys()) platform.servers.set(urlOf(index), serverOf(index));
    platform.servers.set("https://gyre.example", serverOf(0));
    platform.servers.set("https://new.example", () =>
      Promise.reject(new Error("certificate has expired")),
    );
    const code = await cluster.settle(platform.run("cluster", "can-stop", ...argv));
    return { code, text: platform.errText() + platform.outText() };
  };
  const idOf = (index: number): string => cluster.live.nodes[index]?.nodeId.slice(0, 8) ?? "";
  return { cluster, run, idOf, rewrites, asked, environment };
}

const ended = (code: number, text: string) => ({ code, text: expect.stringContaining(text) });

test("with a cut link, either end can be stopped, and the third node only after the repair", async () => {
  const { cluster, run, idOf } = await start();
  expect(await run()).toEqual({
    code: 0,
    text: `Node ${idOf(0)} (http://127.0.0.1:1) can be stopped now\n`,
  });
  cluster.cut.add("1>2");
  await cluster.pass(7_000);
  expect(await run()).toEqual(ended(1, `Member ${idOf(1)} has no response yet from ${idOf(2)}`));
  const obstacle = `Member ${idOf(1)} cannot reach ${idOf(2)} (http://127.0.0.1:3)`;
  expect(await run("--wait", "--give-up-after", "30s")).toEqual(ended(1, `now:\n  ${obstacle}\n`));
  expect(JSON.parse((await run("--json")).text)).toEqual({
    node: cluster.live.nodes[0]?.nodeId,
    canStop: false,
    obstacles: [obstacle],
    warnings: [],
    unchecked: [],
  });
  expect([(await run(idOf(1))).code, (await run("10.0.0.3")).code]).toEqual([0, 0]);
  cluster.clock.after(10_000, () => cluster.cut.clear());
  const { code, text } = await run("--wait");
  // A repaired link is unconfirmed until its large probe has passed, and a poll may fall in between.
  const confirming = `waiting: Member ${idOf(1)} has no response yet from ${idOf(2)} (http://127.0.0.1:3)\n`;
  expect({ code, text: text.replace(confirming, "") }).toEqual({
    code: 0,
    text: `waiting: ${obstacle}\nNode ${idOf(0)} (http://127.0.0.1:1) can be stopped now\n`,
  });
});

test("while a member is down, only that one can be stopped", async () => {
  const { cluster, run, idOf } = await start();
  cluster.silent.add(2);
  await cluster.pass(30_000);
  expect(await run()).toEqual(ended(1, `Member ${idOf(2)} is down`));
  expect((await run(idOf(2))).code).toBe(0);
});

const unavailable = (): Response =>
  Response.json({ code: "not_ready", detail: "Busy" }, { status: 503 });

test.each<[string, string, () => Response]>([
  ["is not ready", "/readyz", unavailable],
  ["is rebuilding", "/metrics", () => new Response("gyre_in_doubt 1\n")],
  ["serves no quorum read", "/v1/keys/", unavailable],
])(
  "a member without a report that %s is an obstacle to all but itself",
  async (problem, path, respond) => {
    const { run, idOf, rewrites } = await start();
    rewrites.set(0, withoutReports).set(2, withoutReports);
    rewrites.set(1, (target, got) =>
      target.startsWith(path) ? respond() : withoutReports(target, got),
    );
    expect(await run()).toEqual(ended(1, `Member ${idOf(1)} ${problem}`));
    expect(await run(idOf(1))).toEqual(ended(0, "Not checked: the links of "));
  },
);

test("a node at --url without reports does not hide what the others know", async () => {
  const { cluster, run, rewrites } = await start();
  rewrites.set(0, withoutReports);
  cluster.cut.add("1>2");
  await cluster.pass(30_000);
  expect(await run()).toEqual(ended(1, "cannot reach"));
});

test("behind a load balancer, members are judged by gossip, and those without a report need consent", async () => {
  const { run, idOf, rewrites } = await start(() => "https://gyre.example");
  expect(await run()).toEqual(ended(0, "Not checked: a quorum read at "));
  expect(await run("--url", "https://gyre.example")).toEqual(ended(2, "Name the node"));
  expect(await run("gyre.example")).toEqual(ended(2, "is ambiguous"));
  expect(await run("nobody")).toEqual(ended(2, 'There is no node "nobody"'));
  for (const index of [0, 1, 2]) rewrites.set(index, withoutReports);
  expect(await run()).toEqual(ended(1, `Member ${idOf(1)} cannot be checked`));
  expect(await run("--allow-unchecked")).toEqual(ended(0, "Not checked: readiness"));
  expect((await run(idOf(0), "--url", [0, 1, 2].map(urlOf).join())).code).toBe(0);
});

test("a token that was given for https goes to no plain address", async () => {
  const { run, asked, environment } = await start();
  environment["GYRE_TOKEN"] = "secret";
  expect((await run("--url", "https://gyre.example")).code).toBe(0);
  expect([...asked]).toEqual([0]);
});

test("two copies are a warning, and a missing namespace ends the wait", async () => {
  const { run } = await start(urlOf, ["eu", "us"]);
  expect(await run()).toEqual(ended(0, "Warning: Keys in the namespace default have too few"));
  expect(await run("--wait", "--namespace", "none")).toEqual(ended(1, "namespace_not_found"));
});

test.each([
  [["--give-up-after", "1m"], 2, "without --wait"],
  [["--wait", "--give-up-after", "soon"], 2, 'Cannot use --give-up-after "soon"'],
  [["--url", "http://a,http://b"], 2, "Name the node"],
  [["--wait", "--give-up-after", "20s"], 3, "waiting: "],
])("%j without a cluster ends with %d", async (flags, code, message) => {
  const platform = createFakePlatform();
  expect(await platform.run("cluster", "can-stop", ...flags)).toBe(code);
  expect(platform.errText()).toContain(message);
});

test("a member whose certificate is refused is not said to be silent", async () => {
  const { run, rewrites } = await start((index) =>
    index === 1 ? "https://new.example" : urlOf(index),
  );
  for (const index of [0, 2]) rewrites.set(index, withoutReports);
  expect((await run()).text).toContain(
    "at https://new.example. The server's certificate has expired",
  );
});
