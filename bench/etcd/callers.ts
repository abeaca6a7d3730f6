/** What bench/load.ts can ask of etcd. A caller has one request in flight, on a connection that it shares. */
import type { Asked } from "../../test/support/wires.ts";
import type { EtcdConnection } from "./connection.ts";
import { type Comparison, put, range, readTransaction, transaction } from "./messages.ts";

type Send = (asked: Asked, done: (ok: boolean) => void) => void;

/** Above the version of any key. */
const VERSION_MAX = 2 ** 40;

function plain(connection: EtcdConnection, isSerializable: boolean): Send {
  return ({ method, path, body }, onEnd) => {
    const request = method === "PUT" ? put(path, body) : range(path, { isSerializable });
    connection.call(request, { onEnd });
  };
}

/** Puts the value if the key's version compares so, and otherwise gets the key. */
function swap(key: string, relation: Comparison["relation"], operand: number, value: string) {
  const comparison = { key, target: "version", relation, operand } as const;
  return transaction([comparison], [put(key, value)], [range(key)]);
}

/** Puts in transactions whose comparison always holds: compare-and-swap at its best. */
function compared(connection: EtcdConnection): Send {
  return ({ path, body }, onEnd) => {
    connection.call(swap(path, "less", VERSION_MAX, body), { onEnd });
  };
}

/**
 * Increments one key by compare-and-swap. The number equals the key's version. A lost race counts as a failure, and
 * returns the version for the next attempt, so that each attempt is one request.
 */
function increments(connection: EtcdConnection): Send {
  let version = 0;
  return ({ path }, done) => {
    let hasWon = false;
    connection.call(swap(path, "equal", version, String(version + 1)), {
      onMessage: (response) => {
        const { hasSucceeded, found } = readTransaction(response);
        hasWon = hasSucceeded;
        version = hasSucceeded ? version + 1 : (found[0]?.version ?? 0);
      },
      onEnd: () => done(hasWon),
    });
  };
}

export const ETCD_CALLERS = {
  etcd: (connection) => plain(connection, false),
  "etcd-serializable": (connection) => plain(connection, true),
  "etcd-txn": compared,
  "etcd-increment": increments,
} satisfies Record<string, (connection: EtcdConnection) => Send>;
