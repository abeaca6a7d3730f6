import { expect, test } from "bun:test";
import type { Membership } from "../../../src/cluster/members/membership.ts";
import { peerTlsWorkers } from "../../../src/node/peer-tls-switch.ts";

type Kind = "lenient" | "strict" | "off" | "down";

const REPORTS = { lenient: { allowsPlain: true }, strict: { allowsPlain: false }, off: null };
const ignore = (): void => undefined;

interface Situation {
  readonly members?: readonly Kind[];
  readonly clusterVersion?: number;
  readonly formed?: boolean;
  readonly options?: { readonly isDefault: boolean; readonly allowsPlain: boolean } | "off";
}

/** One process of a node, whose database is `rows`. */
function start(situation: Situation, rows = new Map<string, Uint8Array>()) {
  const { members = ["lenient", "lenient"], clusterVersion = 9, formed = true } = situation;
  const { options = { isDefault: true, allowsPlain: true } } = situation;
  const tls = {
    ...(options === "off" ? { isDefault: false, allowsPlain: true } : options),
    plainRequests: 0,
    refusePlain: (): void => {
      tls.allowsPlain = false;
    },
  };
  const statuses = members.map((kind, id) => ({
    id: String(id),
    ...(kind !== "down" && { report: { process: { peerTls: REPORTS[kind] } } }),
  }));
  const document = { formed, clusterVersion, members: statuses, lost: [] };
  const workers = peerTlsWorkers({
    tls: options === "off" ? undefined : tls,
    meta: {
      get: (name) => rows.get(name),
      set: (name, value) => void rows.set(name, value),
      delete: (name) => void rows.delete(name),
    },
    cluster: { layout: () => ({ document }), members: () => statuses } as unknown as Membership,
    logger: { debug: ignore, info: ignore, warn: ignore, error: ignore },
    gossipIntervalMs: 1,
  });
  const allowsPlainAfter = async (rounds: number): Promise<boolean> => {
    for (let round = 0; round < rounds; round++) for (const worker of workers) await worker.step();
    return tls.allowsPlain;
  };
  return { tls, rows, allowsPlainAfter };
}

test.each<[string, Situation, boolean]>([
  ["ends once all members have TLS", {}, false],
  ["lasts until the cluster version has risen", { clusterVersion: 8 }, true],
  ["lasts until the cluster is formed", { formed: false }, true],
  ["lasts while a member has none", { members: ["lenient", "strict", "off"] }, true],
  ["lasts while a member is down", { members: ["lenient", "down"] }, true],
  ["ends despite that if another refuses it", { members: ["lenient", "strict", "down"] }, false],
  ["lasts with --peer-allow-plain", { options: { isDefault: false, allowsPlain: true } }, true],
])("plaintext %s", async (_, situation, allowsPlain) => {
  expect(await start(situation).allowsPlainAfter(20)).toBe(allowsPlain);
});

test("plaintext lasts while a peer uses it", async () => {
  const { tls, allowsPlainAfter } = start({});
  await allowsPlainAfter(4);
  tls.plainRequests++;
  expect(await allowsPlainAfter(5)).toBe(true);
  expect(await allowsPlainAfter(1)).toBe(false);
});

test.each<[Situation, boolean]>([
  [{}, false],
  [{ options: { isDefault: false, allowsPlain: false } }, false],
  [{ options: { isDefault: false, allowsPlain: true } }, true],
  [{ options: "off" }, true],
])("after a run with %j, a node that had switched allows plaintext: %s", async (run, allows) => {
  const { rows, allowsPlainAfter } = start({});
  await allowsPlainAfter(5);
  await start(run, rows).allowsPlainAfter(1);
  expect(start({ members: ["lenient", "off"] }, rows).tls.allowsPlain).toBe(allows);
});
