/** What the commands make of nodes of other releases. */
import { beforeEach, describe, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../support/http-world.ts";

let platform: FakePlatform;
let world: HttpWorld;

beforeEach(async () => {
  platform = createFakePlatform();
  world = await createHttpWorld();
  platform.servers.set(ORIGIN, serverOf(world));
  platform.environment["GYRE_TOKEN"] = "";
  platform.stored.set("secret", new TextEncoder().encode("ab".repeat(32)));
});

/** A node that tells its release, and fails every other request with `status`. Returns those other requests. */
function serveRelease(version: string, status = 404): string[] {
  const others: string[] = [];
  platform.servers.set(ORIGIN, async ({ target }) => {
    if (target === "/openapi.json") return Response.json({ info: { title: "Gyre", version } });
    if (target === "/v1/cluster" && status !== 401) return Response.json({ version });
    others.push(target);
    return Response.json({ type: "/docs#failed", code: "failed" }, { status });
  });
  return others;
}

describe("a node before the previous release", () => {
  const REFUSAL = `The node at ${ORIGIN} runs 0.7.0, and this command needs 0.8.0 or later`;

  test.each([
    "status",
    "status --wait",
    "doctor",
    "top",
    "explain k",
    "namespace list",
    "namespace create a",
    "token list --cluster-secret-file secret",
    "cluster ring",
    "cluster leave a --yes",
    "cluster can-stop",
    "cluster accept-gaps --yes",
    "quarantine list",
    "backup",
    "backup --cluster b",
  ])("is named by gyre %s, and asked nothing else", async (line) => {
    const others = serveRelease("0.7.0");
    expect([await platform.run(...line.split(" ")), others]).toEqual([1, []]);
    expect(platform.errText()).toContain(REFUSAL);
  });

  test("is named if it does not take the cluster secret", async () => {
    serveRelease("0.7.0", 401);
    expect(await platform.run("status", "--cluster-secret-file", "secret")).toBe(1);
    expect(platform.errText()).toContain(REFUSAL);
  });
});

test.each(["0.8.0", "0.10.0", "1.0.0"])(
  "a node of %s gets the command's request",
  async (version) => {
    const others = serveRelease(version);
    await platform.run("namespace", "list");
    expect(others).toEqual(["/v1/namespaces"]);
  },
);

test.each<[string, () => Response]>([
  ["hides", () => new Response("No", { status: 403 })],
  ["replaces", () => new Response("<html>")],
  ["has its own", () => Response.json({ info: { title: "Gateway", version: "0.1.0" } })],
])("a command works behind a proxy that %s /openapi.json", async (_, respond) => {
  const server = serverOf(world);
  platform.servers.set(ORIGIN, async (request) =>
    request.target === "/openapi.json" ? respond() : await server(request),
  );
  expect(await platform.run("namespace", "list")).toBe(0);
});

/** Gives the responding node today's release, and the other one these fields. */
function withOtherMember(fields: object, ofCluster: object = {}): void {
  const server = serverOf(world);
  platform.servers.set(ORIGIN, async (request) => {
    const response = await server(request);
    if (request.target !== "/v1/cluster") return response;
    const view = (await response.json()) as { nodes: [object, object] };
    const [self, other] = view.nodes;
    const nodes = [
      { ...self, version: "0.9.0" },
      { ...other, state: "up", ...fields },
    ];
    return Response.json({
      ...view,
      clusterVersion: 8,
      clusterVersionWait: undefined,
      ...ofCluster,
      nodes,
    });
  });
}

describe.each(["status", "doctor"])("gyre %s", (command) => {
  const REASON = "It runs 0.7.0, and this cluster needs 0.8.0 or later: upgrade it";

  test.each([
    ["0.8.0", "Upgrade to 0.9.0 unfinished: this member still runs 0.8.0: "],
    ["0.10.0", "Upgrade to 0.10.0 unfinished: this member still runs 0.9.0: "],
  ])("names the member that lags, beside one of %s", async (version, text) => {
    withOtherMember({ version });
    await platform.run(command);
    expect(platform.outText()).toContain(text);
  });

  test("says nothing of an upgrade while all members run one release", async () => {
    withOtherMember({ version: "0.9.0" });
    await platform.run(command);
    expect(platform.outText()).not.toContain("Upgrade");
  });

  test("says what the cluster version waits for", async () => {
    withOtherMember({ state: "down" }, { clusterVersionWait: "Start these" });
    await platform.run(command);
    expect(platform.outText()).toContain("still 8, so a node can go back to 0.8.0. Start these");
    expect(platform.outText().match(/Start these/g)).toHaveLength(1);
  });

  test("takes the previous release for too old once the cluster version has risen", async () => {
    withOtherMember({ version: "0.8.0", state: "down", refused: REASON }, { clusterVersion: 9 });
    await platform.run(command);
    expect(platform.outText()).toMatch(/^Cluster version: 9$|is refused, and counts in no quorum/m);
    expect(platform.outText()).not.toContain("unfinished");
  });

  test.each([true, false])("says why a node is too old (a member: %j)", async (inLayout) => {
    withOtherMember({
      version: "0.7.0",
      state: "down",
      refused: REASON,
      inLayout,
      cores: 2,
      machine: "m",
    });
    await platform.run(command);
    expect(platform.outText()).toContain(REASON);
    expect(platform.outText()).not.toMatch(/unfinished|firewall|two minutes/);
  });
});
