import { describe, expect, test } from "bun:test";
import { createFakePlatform, type FakePlatform, serverOf } from "../../../support/cli-platform.ts";
import { createHttpWorld, type HttpWorld, NODE_B } from "../../../support/http-world.ts";

/** The first secret of the node in createHttpWorld, in the form of a secret file. */
const SECRET = "07".repeat(32);

async function closedCluster(): Promise<{ world: HttpWorld; platform: FakePlatform }> {
  const world = await createHttpWorld();
  world.access.state = "closed";
  const platform = createFakePlatform();
  platform.servers.set("http://127.0.0.1:7070", serverOf(world));
  platform.stored.set("secret", new TextEncoder().encode(`${SECRET}\n`));
  return { world, platform };
}

function lastLine(text: string): string {
  return text.trimEnd().split("\n").at(-1) ?? "";
}

const WITH_SECRET = ["--cluster-secret-file", "secret"];

describe("gyre token", () => {
  test("creates the first token with the cluster secret, and the others with that", async () => {
    const { platform } = await closedCluster();
    expect(await platform.run("token", "create", "ops", "--allow", "admin", ...WITH_SECRET)).toBe(
      0,
    );
    const admin = lastLine(platform.outText());
    expect(admin).toMatch(/^gyre_[0-9a-f]{16}_[0-9a-f]{40}$/);
    expect(platform.errText()).toContain("the first token of the cluster");

    platform.stored.set("admin", new TextEncoder().encode(`${admin}\n`));
    const web = ["token", "create", "web", "--namespace", "default", "--prefix", "user:1"];
    expect(await platform.run(...web, "--allow-partial-prefix", "--token-file", "admin")).toBe(0);

    const token = lastLine(platform.outText());
    const asWeb = Object.assign(platform, { environment: { GYRE_TOKEN: token } });
    expect(await asWeb.run("put", "user:1", "hello")).toBe(0);
    expect(await asWeb.run("put", "user:2", "hello")).toBe(1);
    expect(lastLine(asWeb.errText())).toContain("does not allow `write` for this key");
    expect(asWeb.errText()).not.toContain(token.slice(22));
  });

  test("creates a token with a partial prefix at a node of 0.8.0, which lacks the field", async () => {
    const { world, platform } = await closedCluster();
    const server = serverOf(world);
    platform.servers.set("http://127.0.0.1:7070", async (request) => {
      if (request.method !== "POST") return await server(request);
      const body = JSON.parse(new TextDecoder().decode(request.body)) as object;
      if ("allowPartialPrefix" in body) {
        const detail =
          'Unknown field "allowPartialPrefix": want a JSON object { name, grants, expires }';
        const headers = { "content-type": "application/problem+json" };
        return Response.json(
          { status: 400, code: "bad_request", detail, type: "/docs#bad_request" },
          { status: 400, headers },
        );
      }
      const accepted = JSON.stringify({ ...body, allowPartialPrefix: true });
      return await server({ ...request, body: new TextEncoder().encode(accepted) });
    });
    const partial = ["-n", "default", "--prefix", "user:1", "--allow-partial-prefix"];
    expect(await platform.run("token", "create", ...partial, ...WITH_SECRET)).toBe(0);
    expect(world.access.all().map(({ grants }) => grants?.[0]?.prefix)).toEqual(["user:1"]);
  });

  test("finds the secret in the data directory of a node, and in that of gyre dev", async () => {
    const { platform } = await closedCluster();
    platform.stored.set("gyre-data/secret", new Uint8Array(32).fill(7));
    platform.stored.set("data/cluster-secret", new TextEncoder().encode(SECRET));
    expect(await platform.run("token", "list")).toBe(0);
    expect(await platform.run("token", "list", "--data", "data")).toBe(0);
    expect(await platform.run("token", "list", "--data", "other")).toBe(1);
    expect(platform.errText()).toContain("no secret in other");
  });

  test("sends a token sealed with the secret only over loopback or https", async () => {
    const { platform } = await closedCluster();
    const url = "http://10.0.0.1:7070,http://127.0.0.1:7070";
    expect(await platform.run("token", "list", "--url", url, ...WITH_SECRET)).toBe(2);
    expect(platform.errText()).toContain("over http://10.0.0.1:7070:");
  });

  test("lists what each token allows, and revokes one given the whole token", async () => {
    const { world, platform } = await closedCluster();
    await platform.run("token", "create", "web", "-n", "a,b", "--allow", "read", ...WITH_SECRET);
    const token = lastLine(platform.outText());
    expect(await platform.run("token", "list", ...WITH_SECRET)).toBe(0);
    expect(platform.outText()).toContain("read in a; read in b");
    expect(platform.outText().split(token.slice(22))).toHaveLength(2);
    world.access.untold = { away: [NODE_B] };
    expect(await platform.run("token", "revoke", token, ...WITH_SECRET)).toBe(0);
    expect(platform.errText()).toContain(`revoked ${token.slice(0, 22)}...`);
    expect(platform.errText()).toContain("http://us.test: unreachable");
    expect(world.access.all()[0]?.isRevoked).toBe(true);
  });

  test("reports usage errors before it sends any request", async () => {
    const { platform } = await closedCluster();
    platform.servers.clear();
    const wrong: readonly (readonly [string[], string])[] = [
      [["create", "web"], "Missing --namespace"],
      [["create", "web", "--allow", "admin", "-n", "a"], "--allow admin with --namespace"],
      [["create", "web", "-n", "a", "--prefix", "user:1"], "or add --allow-partial-prefix"],
      [["create", "web", "-n", "a", "--prefix", ""], "empty"],
      [["create", "web", "-n", "a", "--allow-partial-prefix"], "needs --prefix"],
      [["revoke", "web"], "want 16 hex digits"],
      [["list", "--token-file", "nothing"], "no token file nothing"],
    ];
    for (const [words, reason] of wrong) {
      expect(await platform.run("token", ...words)).toBe(2);
      expect(platform.errText()).toContain(reason);
    }
  });

  test("a token, secret or session file in UTF-16 is refused by its name", async () => {
    const { platform } = await closedCluster();
    platform.stored.set("wide", Buffer.from(`\ufeff${"ab".repeat(32)}\r\n`, "utf16le"));
    for (const words of [
      "token list --token-file",
      "token list --cluster-secret-file",
      "get k --session",
    ]) {
      expect(await platform.run(...words.split(" "), "wide")).toBe(2);
      expect(lastLine(platform.errText().replace(/\n.*--help.*/g, ""))).toContain(
        "Cannot read wide: it is not valid UTF-8",
      );
    }
  });

  test("a backup of a running node reads --token-file", async () => {
    const { platform } = await closedCluster();
    expect(await platform.run("backup", "--token-file", "nothing")).toBe(2);
    expect(platform.errText()).toContain("no token file nothing");
  });

  test("a token that is not one line is rejected without being shown", async () => {
    const { platform } = await closedCluster();
    const token = `gyre_${"ab".repeat(8)}_${"cd".repeat(20)}`;
    Object.assign(platform, { environment: { GYRE_TOKEN: `${token}\n${token}` } });
    expect(await platform.run("get", "k")).toBe(2);
    expect(platform.errText()).toContain("GYRE_TOKEN");
    expect(platform.errText()).not.toContain("cdcd");
  });
});
