/** deploy/regions.ts: the compose file's deployment without containers. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { planRegions } from "../../deploy/regions/plan.ts";
import { gyreCommand, isAlive } from "../support/harness/dev-cluster.ts";
import { ask, until } from "../support/harness/requests.ts";
import { ServeNode } from "../support/harness/serve-node.ts";
import { expectRejoin } from "./support/rejoin.ts";

const SCRIPT = resolve(import.meta.dirname, "../../deploy/regions.ts");
/** Avoids 7101 and 8101, where the developer may be running a cluster. */
const SHIFT = 1_900;

interface Shown {
  readonly region: string;
  readonly url: string;
  readonly pid: number;
}

const directory = mkdtempSync(join(tmpdir(), "gyre-regions-"));
const shown: Shown[] = [];
let script: ChildProcess;
let returned: ServeNode | undefined;

const readToken = (): string => readFileSync(join(directory, "operator-token"), "utf8").trim();
const send = (url: string, init: RequestInit = {}): Promise<Response> =>
  fetch(url, { ...init, headers: { authorization: `Bearer ${readToken()}` } });

beforeAll(async () => {
  const child = spawn(process.execPath, [SCRIPT, "--data", directory, "--shift", String(SHIFT)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  script = child;
  for await (const line of createInterface({ input: child.stdout })) {
    const [, region = "", url = "", pid = ""] =
      /^node=\S+ region=(\S+) url=(\S+) pid=(\d+) ready$/.exec(line) ?? [];
    if (url !== "") shown.push({ region, url, pid: Number(pid) });
    if (line === "cluster ready") return;
  }
  throw new Error("deploy/regions.ts ended before the cluster was ready");
});

afterAll(async () => {
  await returned?.stop();
  script.kill("SIGKILL");
  rmSync(directory, { recursive: true, force: true });
});

describe("the three regions without containers", () => {
  test("need a token", async () => {
    for (const { url } of shown) {
      const isClosed = async () =>
        (await ask(`${url}/v1/kv/default/a`)).status === 401 || undefined;
      await until(`${url} to know the token`, isClosed);
      expect((await send(`${url}/v1/kv/default/a`)).status).toBe(404);
    }
  });

  test("read in each region what was put in another", async () => {
    expect(shown.map((node) => node.region).toSorted()).toEqual([
      "ap",
      "ap",
      "eu",
      "eu",
      "us",
      "us",
    ]);
    for (const [index, node] of shown.entries()) {
      const key = `v1/kv/default/${node.region}-${index}`;
      const put = await send(`${node.url}/${key}?sloppy=false`, { method: "PUT", body: key });
      expect(put.status).toBe(204);
      for (const reader of shown) {
        const got = await send(`${reader.url}/${key}?sloppy=false`);
        expect([reader.region, await got.text()]).toEqual([reader.region, key]);
      }
    }
  });

  test("take back the first node after it has lost its disk", async () => {
    const [first = expect.unreachable()] = planRegions({
      compose: readFileSync(join(SCRIPT, "../compose.yaml"), "utf8"),
      directory,
      secretFile: join(directory, "cluster-secret"),
      portShift: SHIFT,
      variables: {},
    });
    const { pid } = shown.find(({ url }) => url === first.url) ?? expect.unreachable();
    const put = { method: "PUT", body: "value" };
    expect((await send(`${first.url}/v1/kv/default/kept?consistency=all`, put)).status).toBe(204);
    process.kill(pid, "SIGKILL");
    await until("its end", () => !isAlive(pid) || undefined);
    rmSync(join(directory, first.name), { recursive: true });
    returned = new ServeNode(first.name, first.url, gyreCommand("node"), [], first.environment);
    await expectRejoin(returned, readToken(), 6, "kept", "value");
  });

  test("keep serving when one region is killed", async () => {
    for (const node of shown.filter((each) => each.region === "us"))
      process.kill(node.pid, "SIGKILL");
    const left = shown.filter((node) => node.region !== "us");
    for (const node of left) {
      const key = `${node.url}/v1/kv/default/after-${node.pid}`;
      expect((await send(key, { method: "PUT", body: "x" })).status).toBe(204);
      expect(await (await send(key)).text()).toBe("x");
    }
  });

  test("stop together at SIGINT and leave no process", async () => {
    const ended = once(script, "exit");
    script.kill("SIGINT");
    expect(await ended).toEqual([0, null]);
    expect(shown.filter((node) => isAlive(node.pid))).toEqual([]);
  });
});
