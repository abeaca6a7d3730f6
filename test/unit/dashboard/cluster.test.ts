import { describe, expect, test } from "bun:test";
import { parseNodeId } from "../../../src/core/base/ids.ts";
import type { Api } from "../../../src/http/openapi/api.ts";
import { SETTLED } from "../../support/fake-ring.ts";
import { NODE_A, NODE_B } from "../../support/http-world.ts";
import { all, one } from "../../support/page-user.ts";
import { lacksBrowser, problem, Site } from "./browser.ts";

describe.skipIf(lacksBrowser)("the cluster view in Chromium", () => {
  const site = new Site();
  const { user } = site;
  const colour = (selector: string) =>
    user.run(`getComputedStyle(${one(selector)}).backgroundColor`);
  const overflow = () =>
    user.run("document.documentElement.scrollWidth - document.documentElement.clientWidth");

  test("marks a node that is down, and keeps colours and the focus when the members change", async () => {
    await site.open("/#/cluster");
    await user.see("#summary.trouble", "1 of 2 nodes up");
    expect(await user.run("document.title")).toBe("(1 down) Gyre");
    expect(await colour(".node.down")).not.toBe(await colour(".node.up"));
    const swatch = `.node [title="${NODE_A}"] .swatch`;
    const before = await colour(swatch);
    await user.run(`${one(".node.up a")}.focus()`);
    // It sorts first, and its id suggests the same colour.
    const id = parseNodeId("1".padStart(32, "0"));
    site.world.otherMember = { id };
    await user.see(`.node [title="${id}"]`);
    expect([await colour(swatch), await user.texts(".node a:focus")]).toEqual([
      before,
      ["http://eu.test"],
    ]);
    await site.open("/#/cluster");
    await user.see(swatch);
    expect(await colour(swatch)).toBe(before);
    expect(await colour(".node.down .swatch")).not.toBe(before);
  });

  test("names a host that nodes share, as text and within the page's width", async () => {
    const host = `<b>${"w".repeat(250)}`;
    site.intercept("/v1/cluster", async (pass) => {
      const body = (await (await pass()).json()) as Partial<Api<"Cluster">>;
      const [up] = body.nodes ?? [];
      if (body.layout === undefined || !up) return Response.json(body);
      const nodes = [host, host, "w2"].map((host, index) => {
        return { ...up, host, id: String(index + 1).repeat(32) };
      });
      return Response.json({ ...body, nodes });
    });
    await site.open("/#/cluster");
    await user.see(".node", "w2");
    expect(await user.texts(".shared-host")).toEqual([
      expect.stringContaining(
        `Host ${host} in region eu runs nodes that count as 2 machines (11111111, 22222222)`,
      ),
    ]);
    expect(await overflow()).toBe(0);
  });

  test("groups the nodes of a machine, and names a machine that is down and a label that waits", async () => {
    site.intercept("/v1/cluster", async (pass) => {
      const body = (await (await pass()).json()) as Partial<Api<"Cluster">>;
      const [up, down] = body.nodes ?? [];
      if (body.layout === undefined || !up || !down) return Response.json(body);
      const nodes = [
        { ...up, machine: "db1" },
        { ...up, pendingMachine: "db1" },
        { ...down, machine: "db2" },
        { ...down, machine: "db2" },
      ].map((node, index) => ({ ...node, region: "eu", id: String(index + 1).repeat(32) }));
      return Response.json({ ...body, nodes });
    });
    await site.open("/#/cluster");
    await user.see("#summary", "machine db2 is down; 2 of 4 nodes up");
    expect(await user.texts("#summary")).toEqual(["machine db2 is down; 2 of 4 nodes up"]);
    expect(await user.texts(".machine legend")).toEqual([
      "machine db2 0 of 2 up",
      "machine db1 1 of 1 up",
    ]);
    await user.see(".node .trouble", "db1: waits for a plan");
  });

  test("names the machine of a dead region, and a member only if others of its machine are up", async () => {
    site.intercept("/v1/cluster", async (pass) => {
      const body = (await (await pass()).json()) as Partial<Api<"Cluster">>;
      const [up, down] = body.nodes ?? [];
      if (body.layout === undefined || !up || !down) return Response.json(body);
      const nodes = [
        { ...up, region: "eu", machine: "db1" },
        { ...down, region: "eu", machine: "db1" },
        { ...down, region: "us", machine: "db2" },
        { ...down, region: "us", machine: "db2" },
      ].map((node, index) => ({ ...node, id: String(index + 1).repeat(32) }));
      return Response.json({ ...body, nodes });
    });
    await site.open("/#/cluster");
    await user.see("#summary", "1 of 4 nodes up");
    expect(await user.texts("#summary")).toEqual([
      "region us is down; 1 of 4 nodes up; down: 22222222 in eu, machine db2 in us",
    ]);
  });

  test.each([320, 360, 390])(
    "shows whole tabs and a dead region on the first screen of a phone of %d px",
    async (width) => {
      // The dead region is the last by name, and the nodes of the others would fill the screen.
      site.intercept("/v1/cluster", async (pass) => {
        const body = (await (await pass()).json()) as Partial<Api<"Cluster">>;
        const [up, down] = body.nodes ?? [];
        if (body.layout === undefined || !up || !down) return Response.json(body);
        const more = ["ap", "ap", "eu", "us"].map((region, index) => ({
          ...(region === "us" ? down : up),
          region,
          id: String(index + 1).repeat(32),
        }));
        return Response.json({ ...body, nodes: [up, down, ...more] });
      });
      await site.page.resize(width, 640);
      await site.open("/#/cluster");
      await user.see("#summary", "region us is down; 4 of 6 nodes up");
      await user.see("#traffic");
      expect((await user.texts("main h2"))[0]).toBe("Nodes");
      const tops = await user.run(`${all("#views a")}.flatMap((tab) => {
        const range = document.createRange();
        range.selectNodeContents(tab);
        return [...range.getClientRects()].map(({ top }) => top);
      })`);
      expect(new Set(tops as number[]).size).toBe(1);
      const shown = `${all(".badge.down")}.map((it) => it.getBoundingClientRect().bottom < innerHeight)`;
      expect(await user.run(shown)).toEqual([true, true]);
      const cutOff = `${all("#summary, #views a")}.filter((it) => it.scrollWidth > it.clientWidth)`;
      expect(await user.run(`${cutOff}.length`)).toBe(0);
      expect(await overflow()).toBe(0);
    },
  );

  // Regression: the card of the node that served the page stayed green after its death.
  test("shows no node as up while the page's own node does not respond", async () => {
    await site.open("/#/cluster");
    await user.see(".node.up", "this node");
    const restore = site.intercept("/v1/cluster", () => new Response("", { status: 502 }));
    await user.see(".node.down", "this node");
    expect(await user.texts(".node .badge")).toEqual(["unknown, was down", "not responding"]);
    expect(await user.texts("#regions h3")).toEqual(["us ", "eu "]);
    restore();
    await user.see(".node.up", "this node");
  });

  test("says when the last backup succeeded", async () => {
    await site.open("/#/cluster");
    await user.see("#last-backup", "No cluster backup has been reported");
    site.world.lastBackupMs = Date.now() - 3 * 3_600_000;
    await user.see("#last-backup", "ended 3 h ago");
  });

  test("names a slow disk in the header and on its node, until it has recovered", async () => {
    const report = (fsyncMs: number, isSlow: boolean): void => {
      const disk = { fsyncMs, peersFsyncMs: 0.42, isSlow };
      site.world.otherMember = { state: "up", report: { sequence: 1, disk } };
    };
    report(301.25, true);
    await site.open("/#/cluster");
    await user.see("#summary.trouble", "2 of 2 nodes up; with a slow disk: 00000000 in us");
    await user.see(".node .trouble", "slow disk: 301 ms, peers 0.42 ms");
    report(0.57, false);
    await user.see("#regions", "0.57 ms");
    await user.gone("#summary.trouble, .node .trouble");
  });

  test("names a cut link in the header and on its node, until it is restored", async () => {
    site.world.otherMember = {
      state: "up",
      links: { cut: [NODE_A], cutCount: 3, unconfirmed: [] },
    };
    await site.open("/#/cluster");
    await user.see("#summary.trouble", "2 of 2 nodes up; with a cut link: 00000000 in us");
    await user.see(".node .trouble", "cannot reach 00000000, 2 other members");
    site.world.otherMember = { state: "up", links: { cut: [], cutCount: 0, unconfirmed: [] } };
    await user.gone("#summary.trouble, .node .trouble");
  });

  test("shows a rebalance while it goes on, and asks for the ring again after a refusal", async () => {
    const { ring } = site.world;
    const copying = {
      ...SETTLED,
      state: "copying",
      progress: 0.5,
      unitsLeft: 8,
      bytesLeft: 1024,
    } as const;
    ring.views = [copying];
    site.intercept("/ring", (pass) =>
      site.count("/ring") === 1 ? problem(503, "not_ready") : pass(),
    );
    await site.open("/#/cluster");
    await user.see("#change-note", "50 %; 8 shards (about 1.0 KiB) to go");
    expect(await user.run(`${one("progress")}.value`)).toBe(0.5);
    ring.views = [
      {
        ...copying,
        stalls: [{ cause: "disk-full", node: NODE_B, reason: "<b> is full", advice: "Free it" }],
      },
    ];
    await user.see("#change .warning", "<b> is full. Free it");
    ring.views = [SETTLED];
    await user.gone("#change");
    await user.see("#shares", "50.0 %");
  });

  test("charts requests, latency, errors and round trips, also on a phone", async () => {
    site.intercept("/traffic", async (pass) => {
      site.world.advance(1000);
      await site.world.call("PUT", "/v1/kv/default/a", { body: "" });
      for (const key of "abc") await site.world.call("GET", `/v1/kv/default/${key}`);
      return new Response(
        (await (await pass()).text()).replace(
          '"roundTrips":[]',
          '"roundTrips":[{"region":"us","ms":80}]',
        ),
      );
    });
    await site.page.resize(380, 700);
    await site.open("/#/cluster");
    await user.see("[aria-label='Round trips'] path[d*=L]");
    expect(await user.texts(".chart figcaption > span")).toEqual([
      "reads 3",
      "writes 1",
      "batches 0",
      "p50 0.25",
      "p99 0.495",
      "4xx, with misses 2",
      "5xx 0",
      "eu ↔ us 80",
    ]);
    await user.see("#traffic h2", "(unreachable)");
    expect(await overflow()).toBe(0);
  });

  test("reports an outage only while it lasts, and keeps the error of a failed save across polls", async () => {
    site.intercept("&ttl=", () => problem(507, "disk_full", "The disk is full"));
    await site.open();
    await user.button("New key");
    await site.late(
      "&ttl=",
      () => user.submit("dialog", { key: "k" }),
      () => user.button("Close").then(() => user.button("Close anyway")),
    );
    await user.run(
      "window.realFetch = fetch; window.fetch = () => Promise.reject(new TypeError())",
    );
    await user.see("#summary", "no response");
    await user.see("main > p.error", "not responding");
    site.intercept("/v1/cluster", () => Response.json({ nodes: [], layout: {} }));
    await user.run("window.fetch = realFetch");
    await user.see("#summary", "not in a cluster yet");
    await user.gone("main > p.error");
    await user.see("#notice", "The disk is full");
  });

  test("the API page is no wider than a phone, whatever is opened", async () => {
    await site.page.resize(380, 700);
    await site.open("/docs");
    await user.until("document.querySelectorAll('details').length > 10");
    await user.run("document.querySelectorAll('details').forEach((call) => (call.open = true))");
    expect(await overflow()).toBe(0);
  });
});
