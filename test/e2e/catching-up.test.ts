/** A killed node catches up by anti-entropy alone, without fallbacks or read repair. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { ask, type ClusterView, jsonOf, parallel, until } from "../support/harness/requests.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import type { ServeNode } from "../support/harness/serve-node.ts";

const CLIENTS = 16;
const KEYS = Array.from({ length: 400 }, (_, index) => `key-${index}`);

const cluster = new ServeCluster({ nodes: 3, regions: ["eu", "us", "ap"] });

beforeAll(() => cluster.start());
afterAll(() => cluster.close());

interface RepairView extends ClusterView {
  readonly antiEntropy: {
    readonly trees: string;
    readonly mismatches: number;
    readonly rowsReceived: number;
    readonly peers: readonly { readonly rows: number }[];
  };
}

async function kill(index: number): Promise<void> {
  cluster.node(index).signal("SIGKILL");
  await cluster.node(index).ended;
}

async function view(node: ServeNode): Promise<RepairView> {
  return jsonOf<RepairView>(await ask(`${node.url}/v1/cluster`));
}

test("a killed node receives the puts and deletes that it missed", async () => {
  const first = cluster.node(0);
  const put = (key: string, body: string, level: string) =>
    ask(`${first.url}/v1/kv/default/${key}?consistency=${level}`, { method: "PUT", body });
  await parallel(KEYS.slice(0, 200), CLIENTS, async (key) => {
    expect((await put(key, "old", "all")).status).toBe(204);
  });
  await kill(2);
  await parallel(KEYS.slice(100), CLIENTS, async (key) => {
    expect((await put(key, "new", "quorum")).status).toBe(204);
  });
  await parallel(KEYS.slice(0, 50), CLIENTS, async (key) => {
    const gone = await ask(`${first.url}/v1/kv/default/${key}`, { method: "DELETE" });
    expect(gone.status).toBe(204);
  });
  const last = await cluster.restart(2);
  const state = await until("the node to have caught up", async () => {
    const { antiEntropy } = await view(last);
    const { peers, rowsReceived } = antiEntropy;
    const isQuiet = peers.length === 2 && peers.every((peer) => peer.rows === 0);
    return isQuiet && rowsReceived >= 350 ? antiEntropy : undefined;
  });
  expect(state).toMatchObject({ trees: "built", mismatches: 0, rowsReceived: 350 });
  // Kill the others, so that gets show only this node's rows.
  await Promise.all([kill(0), kill(1)]);
  await parallel(KEYS, CLIENTS, async (key) => {
    const index = KEYS.indexOf(key);
    const got = await ask(`${last.url}/v1/kv/default/${key}?consistency=one`);
    const value = index < 100 ? "old" : "new";
    const wanted = index < 50 ? 404 : 200;
    expect([key, got.status]).toEqual([key, wanted]);
    if (wanted === 200) expect([key, got.body.toString()]).toEqual([key, value]);
  });
});
