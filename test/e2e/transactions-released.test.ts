/** Version 0.5.0 keeps away from namespaces with transactions, whose intents it would ignore. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { gyreCommand } from "../support/harness/dev-cluster.ts";
import { RELEASE_0_5, takeReleased } from "../support/harness/released-program.ts";
import { ask, jsonOf, until } from "../support/harness/requests.ts";
import { admitNewcomer, untilSettled } from "../support/harness/ring-orders.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";
import { runGyre } from "../support/released/operator.ts";

setDefaultTimeout(120_000);

const TODAY = gyreCommand(E2E_RUNTIME);
const released = takeReleased(RELEASE_0_5);
const OLD = released?.command(E2E_RUNTIME) ?? [];
afterAll(() => released?.remove());
// A checkout without the git history does not have the released commits.
const withHistory = test.skipIf(OLD.length === 0);

function put(url: string, body: object) {
  return ask(url, { method: "PUT", body: JSON.stringify(body) });
}

/** Returns what the program printed. */
function refusal([program = "", ...words]: readonly string[], ...args: string[]): string {
  const run = spawnSync(program, [...words, ...args], { encoding: "utf8", timeout: 60_000 });
  expect(run.status).toBeGreaterThan(0);
  return run.stdout + run.stderr;
}

withHistory(
  "0.5.0 blocks transactions, works as before, and takes their keys only without them",
  async () => {
    const mixed = new ServeCluster({
      nodes: 2,
      regions: ["eu"],
      program: (at) => (at === 0 ? TODAY : OLD),
    });
    const upgraded = new ServeCluster({
      nodes: 2,
      founders: 1,
      regions: ["eu"],
      program: (at) => (at === 0 ? TODAY : OLD),
    });
    try {
      await mixed.start();
      await upgraded.start();
      const ours = mixed.node(0).url;
      const theirs = mixed.node(1).url;
      const { url } = upgraded.node(0);
      const at = (name: string) => join(upgraded.directory, name);

      await put(`${url}/v1/namespaces/app`, { kind: "atomic" });
      await put(`${url}/v1/kv/app/k`, { n: 1 });
      expect((await put(`${url}/v1/namespaces/app`, { transactions: true })).status).toBe(200);
      await runGyre(TODAY, "backup", "--cluster", at("cluster"), "--url", url);
      expect(refusal(OLD, "restore", at("cluster"), "--url", ours)).toContain(
        "not a cluster backup of format",
      );
      for (const target of [ours, theirs]) {
        expect(refusal(TODAY, "restore", at("cluster"), "--url", target)).toMatch(
          /Nothing was restored.*namespace create app --kind atomic/,
        );
      }

      const create = ["namespace", "create", "app", "--kind", "atomic", "--transactions", "false"];
      await runGyre(TODAY, ...create, "--url", theirs);
      expect(jsonOf(await put(`${ours}/v1/namespaces/app`, { transactions: true }))).toMatchObject({
        code: "members_too_old",
      });
      expect(
        refusal(TODAY, "namespace", "set", "app", "--transactions", "true", "--url", theirs),
      ).toContain("upgrade every node first");
      expect(await runGyre(TODAY, "restore", at("cluster"), "--url", theirs)).toContain(
        "app may hold part of a transaction",
      );
      for (const target of [ours, theirs]) {
        expect(jsonOf(await ask(`${target}/v1/kv/app/k`))).toEqual({ n: 1 });
        expect((await put(`${target}/v1/kv/app/other`, {})).status).toBeLessThan(300);
      }

      const late = upgraded.add();
      await until(
        "a refused join",
        async () => /join-refused.*transactions/.exec(late.output) ?? undefined,
      );
      await late.stop();
      await upgraded.node(0).stop();
      const listeners = [
        "--listen",
        new URL(url).host,
        "--peer-listen",
        new URL(upgraded.peerUrlOf(0)).host,
      ];
      expect(refusal(OLD, "serve", "--data", upgraded.dataOf(0), ...listeners)).toContain(
        "Cannot open a database of format 7",
      );
      await runGyre(TODAY, "backup", "--to", at("node"), "--data", upgraded.dataOf(0));
      expect(
        await runGyre(TODAY, "restore", at("node"), "--data", at("restored"), "--whole-cluster"),
      ).toContain("app may hold part of a transaction");
    } finally {
      await Promise.all([mixed.close(), upgraded.close()]);
    }
  },
);

withHistory(
  "a member that was downgraded while it was down serves no key of the namespace",
  async () => {
    const old = new Set<number>();
    const program = (index: number) => (old.has(index) ? OLD : TODAY);
    const flags = ["--partitions", "16"];
    const cluster = new ServeCluster({ nodes: 3, founders: 2, regions: ["eu"], flags, program });
    try {
      await cluster.start();
      const { url } = cluster.node(0);
      const keyAt = (index: number) => `${cluster.node(index).url}/v1/kv/app/k`;
      await put(`${url}/v1/namespaces/app`, { kind: "atomic" });
      await put(keyAt(0), { n: 1 });
      // Only a cluster that has been rebalanced accepts requests under an older layout at all.
      cluster.add();
      await admitNewcomer(url);
      await untilSettled(url, 3);
      await cluster.untilAllUp();
      await cluster.node(2).stop();
      expect((await put(`${url}/v1/namespaces/app`, { transactions: true })).status).toBe(200);

      old.add(2);
      const downgraded = await cluster.restartFor(2, 0);
      await until(
        "a refusal",
        async () => /join-refused.*transactions/.exec(downgraded.output) ?? undefined,
      );
      expect((await ask(keyAt(2))).status).toBe(503);
      expect((await put(keyAt(0), { n: 2 })).status).toBeLessThan(300);

      await downgraded.stop();
      old.delete(2);
      await cluster.restart(2);
      await cluster.untilAllUp();
      expect(jsonOf(await ask(keyAt(2)))).toEqual({ n: 2 });
    } finally {
      await cluster.close();
    }
  },
);
