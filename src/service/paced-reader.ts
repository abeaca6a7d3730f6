import { ValueLostError, type ValueReader } from "../replication/replica/requests.ts";
import { PIECE_COST } from "./admission/work-classes.ts";
import type { Entry } from "./entry.ts";
import type { KeyOperation } from "./operation.ts";

/** A large value streams after its get has ended, so each piece passes admission control by itself. */
export function pacedReader(
  entry: Entry,
  { namespace, permit }: KeyOperation,
  reader: ValueReader,
): ValueReader {
  const demand = { workClass: "stream", cost: PIECE_COST, namespace, tokenId: permit.id } as const;
  let isClosed = false;
  return {
    read: (at, length, end) =>
      entry.pace(
        demand,
        () => isClosed,
        (ticket) => {
          if (ticket !== null) return reader.read(at, length, end);
          throw new ValueLostError("the response has ended, or the node is stopping");
        },
      ),
    close: () => {
      isClosed = true;
      reader.close();
    },
  };
}
