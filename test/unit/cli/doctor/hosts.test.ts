/** What the commands and the metrics show of the hosts that nodes report, on whole nodes in virtual time. */
import { expect, test } from "bun:test";
import type { NodeConfig } from "../../../../src/config/node-config.ts";
import { start } from "../../../support/examined-cluster.ts";

function startWith(...configs: Partial<NodeConfig>[]) {
  return start(
    (options, index) => ({ ...options, config: { ...options.config, ...configs[index] } }),
    configs.map(() => "eu"),
  );
}

test("nodes on one host are named everywhere, and fail no script", async () => {
  const { cluster, succeed, examine, idOf, environment } = await startWith(
    { host: "w1" },
    { host: "w2" },
    { host: "w2" },
  );
  await cluster.pass(2_000);
  const names = [idOf(1), idOf(2)].sort().join(", ");
  const risk = `Host w2 in region eu runs nodes that count as 2 machines (${names}): its loss may stop requests, and lose acknowledged writes of atomic keys, and of keys with no owner elsewhere`;
  expect(await succeed("status", "--check", "--wait")).toContain(`\n${risk}\n`);
  expect(await examine()).toEqual([`warning hosts: ${risk}`]);
  expect(await examine("--ignore", "hosts")).toEqual([]);
  await succeed("cluster", "can-stop", idOf(1));

  const headers = { authorization: `Bearer ${environment["GYRE_TOKEN"]?.trim()}` };
  const series = async () => {
    const text = cluster.live.fetch("/metrics", { headers }).then((got) => got.text());
    return (await cluster.settle(text)).match(/^gyre_shared_host.*/gm);
  };
  expect(await series()).toEqual(['gyre_shared_host_machines{host="w2",host_region="eu"} 2']);

  // It may be on its way to another host.
  cluster.silent.add(2);
  await cluster.pass(30_000);
  expect(await series()).toBeNull();
});

test("a host's name cannot write to the terminal", async () => {
  const host = "w\u001b[2J";
  const { cluster, succeed } = await startWith({}, { host }, { host });
  await cluster.pass(2_000);
  for (const command of ["status", "doctor"]) {
    const out = await succeed(command);
    expect(out).toContain("Host w");
    expect(out).not.toContain("\u001b");
  }
});

test("different hosts behind one address are no risk, but a runtime that does not flush is", async () => {
  const behindNat = (port: number) => ({ host: `w${port}`, peerUrl: `http://10.0.0.9:${port}` });
  const { cluster, examine, idOf } = await startWith({}, behindNat(2), {
    ...behindNat(3),
    lacksFullFsync: true,
  });
  await cluster.pass(2_000);
  expect(await examine()).toEqual([
    expect.stringMatching(new RegExp(`^warning durability: .*${idOf(2)}.*Bun on macOS`)),
  ]);
});

test.each([
  ["different", "b", ["warning machines", "warning voters"]],
  ["equal", "a", ["warning hosts", "warning voters"]],
])("%s boot ids behind one address leave a warning", async (_, digit, expected) => {
  const at = (port: number, digit: string) => ({
    host: `boot-${digit.repeat(12)}`,
    peerUrl: `http://10.0.0.9:${port}`,
  });
  const { cluster, examine } = await startWith(at(1, "a"), at(2, digit), {});
  await cluster.pass(2_000);
  expect((await examine()).map((line) => line.split(":")[0])).toEqual(expected);
});

test("a node in a system container is asked for the name of its host", async () => {
  const host = `container-${"a".repeat(12)}`;
  const { cluster, examine, idOf } = await startWith({ host }, { host: "container-2" }, {});
  await cluster.pass(2_000);
  expect(await examine()).toEqual([
    `warning hosts: Nodes in system containers cannot tell whether they share a host: ${idOf(0)}`,
  ]);
});
