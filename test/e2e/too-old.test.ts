/** Real nodes of releases before the previous one are refused and named, in both directions, and lose nothing. */
import { afterAll, describe, expect, test } from "bun:test";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { ask, askWhenReady, jsonOf, until } from "../support/harness/requests.ts";
import { changeOf, idOf } from "../support/harness/ring-orders.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { PREVIOUS_RELEASE } from "../support/harness/versions.ts";

const EXIT_USAGE = 2;
/** How each is named. The first reports no version. */
const NAMES = { "0.1.0": "a release before 0.3.0", "0.5.0": "0.5.0", "0.7.0": "0.7.0" };

interface View {
  readonly nodes: readonly {
    readonly id: string;
    readonly state: string;
    readonly refused?: string;
  }[];
}

const previous = takeReleased();
afterAll(() => previous?.remove());

// The tests of a release share its cluster, and run in order.
describe.skipIf(previous === null).each(Object.entries(NAMES))("beside %s", (version, name) => {
  const released = takeReleased(version);
  const old = () => released?.command(E2E_RUNTIME) ?? [];
  const today = () => gyreCommand(E2E_RUNTIME);
  const programs = [old, old, old, old];
  const cluster = new ServeCluster({
    nodes: 4,
    founders: 3,
    regions: ["eu"],
    flags: ["--partitions", "16"],
    program: (index) => programs[index]?.() ?? [],
  });
  const written: string[] = [];
  let oldId = "";

  afterAll(async () => {
    await cluster.close();
    released?.remove();
  });

  const keyAt = (index: number, key: string, level: string): string =>
    `${cluster.node(index).url}/v1/kv/default/${key}?consistency=${level}`;

  async function put(index: number, key: string, level: string): Promise<void> {
    const response = await askWhenReady(keyAt(index, key, level), { method: "PUT", body: key });
    expect(response.status, String(response.body)).toBe(204);
    written.push(key);
  }

  async function expectAllKeys(index: number, level: string): Promise<void> {
    for (const key of written)
      expect(String((await askWhenReady(keyAt(index, key, level))).body)).toBe(key);
  }

  test("a node that skips a release exits with 2, and names a member", async () => {
    await cluster.start();
    await put(0, "first", "all");
    oldId = await idOf(cluster.node(2).url);
    await cluster.node(0).stop();
    programs[0] = today;
    const node = await cluster.restartFor(0, 0);
    await until("the node to exit", () => node.hasEnded || undefined);

    expect(await node.ended, node.output).toBe(EXIT_USAGE);
    const [, named] = node.output.match(/Cannot run beside node \w+ \((\S+)\)/) ?? [];
    expect([cluster.peerUrlOf(1), cluster.peerUrlOf(2)]).toContain(named ?? "");
    expect(node.output).toContain(
      `which runs ${name}. Upgrade every node to ${PREVIOUS_RELEASE} first, or stop all nodes and start this version on each`,
    );
    await put(1, "without-the-node", "quorum");
  });

  test("that node then serves with the previous release, as it advised", async () => {
    programs[0] = () => previous?.command(E2E_RUNTIME) ?? [];
    await cluster.restart(0);
    await cluster.untilAllUp();
    await put(0, "with-the-previous", "quorum");
    await expectAllKeys(0, "quorum");
  });

  test("the cluster starts once all its nodes were stopped, as it advised", async () => {
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    programs.fill(today, 0, 2);
    await Promise.all([cluster.restart(0), cluster.restart(1)]);
    await put(0, "after-the-stop", "quorum");
    await expectAllKeys(1, "quorum");
  });

  test("a member that returns with it is shown as down, and takes part in no quorum", async () => {
    const node = await cluster.restartFor(2, 0);
    for (const { url } of cluster.nodes.slice(0, 2)) {
      const shown = await until("the refusal to be shown", async () => {
        const { nodes } = jsonOf<View>(await ask(`${url}/v1/cluster`));
        return nodes.find(({ id, refused }) => id === oldId && refused?.includes(`runs ${name}`));
      });
      expect(shown.state).toBe("down");
    }
    expect(cluster.node(0).output).toMatch(new RegExp(`"peer-too-old".*${oldId}`));
    await until("its own log to say why", () => node.output.includes("too old") || undefined);

    const refused = { method: "PUT", body: "refused" };
    expect((await ask(keyAt(2, "at-the-old", "quorum"), refused)).status).toBe(503);
    expect((await ask(keyAt(0, "first", "all"))).status).toBe(503);
    await put(0, "beside-the-old", "quorum");
    await expectAllKeys(1, "quorum");
  });

  test("a new node with it is not admitted", async () => {
    const node = cluster.add();
    await until("a refused join", () => /join-refused.*too old/.test(node.output) || undefined);
    expect((await changeOf(cluster.node(0).url)).newcomers).toEqual([]);
    await node.stop();
  });

  test("the member serves once it is upgraded", async () => {
    await cluster.node(2).stop();
    programs[2] = today;
    await cluster.restart(2);
    await until("a get from all three", async () =>
      (await ask(keyAt(0, "first", "all"))).status === 200 ? true : undefined,
    );
    await put(2, "upgraded", "all");
    await expectAllKeys(2, "all");
  });
});
