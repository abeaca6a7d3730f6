/** Lists and cluster backups of a world with transactions. They are judged at the end (checkers/transaction-views.ts). */
import type { KeyState } from "../key-state.ts";
import type { CallParts } from "../kinds/atomic-call.ts";
import { isUnavailable } from "../kinds/attempts.ts";
import { pendingOp } from "../kinds/kind-history.ts";
import type { PageEntry } from "../workload/backup-requests.ts";
import type { World } from "../world.ts";
import { type Sighting, writerOf } from "./transaction-history.ts";
import { type ReadItem, readOf } from "./transaction-wire.ts";

interface ListPage {
  readonly keys: readonly (ReadItem & { readonly name: string; readonly metadata?: number })[];
  readonly cursor?: string;
}

/** Lists the whole namespace. A value in it also joins its key's history as a get. */
export function listKeys({ world, attempts, random }: CallParts, id: number, node: number): void {
  const { kinds, ledger } = world;
  const [first] = kinds.atomic.keys();
  const began = kinds.wallMs;
  const options = random.chance(0.3) ? ["values=true"] : [];
  const values: Sighting[] = [];
  const ask = (query: readonly string[]): void => {
    const call = { method: "GET", path: `/v1/keys/${first?.space}`, query, headers: {} };
    attempts.send(id, first as KeyState, node, call, (reply) => {
      if (!reply.response.ok) {
        if (!isUnavailable(reply))
          world.violate("honest-responses", `list ${id} got ${reply.body}`);
        return;
      }
      const { keys, cursor }: ListPage = JSON.parse(reply.body);
      for (const item of keys) {
        const key = ledger.key(item.name);
        values.push({ key, writer: item.metadata ?? null, revision: null });
        if (item.value === undefined) continue;
        const get = pendingOp(id, { op: "get" }, 0, began);
        kinds.atomic
          .get(key)
          ?.push({ ...get, ended: kinds.wallMs, status: "ok", result: readOf(item) });
      }
      if (cursor !== undefined) return ask([...options, `cursor=${cursor}`]);
      kinds.transactions.views.push({
        checker: "lists",
        name: `list ${id}`,
        began,
        ended: kinds.wallMs,
        values,
      });
    });
  };
  ask(options);
}

/** Call when the backup begins. Returns what records its entries once it is complete. */
export function followBackup(
  { kinds, ledger }: World,
  name: string,
): (entries: readonly PageEntry[]) => void {
  const began = kinds.wallMs;
  return (entries) => {
    const values = entries.flatMap((entry) =>
      entry.live.map(({ metadata, stamp }) => ({
        key: ledger.key(entry.name),
        writer: writerOf(metadata),
        revision: stamp,
      })),
    );
    kinds.transactions.views.push({ checker: "backups", name, began, ended: kinds.wallMs, values });
  };
}
