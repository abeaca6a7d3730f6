/** Lets the fake store of an HTTP world take transactions. It records them, and stores nothing. */
import type {
  GetTogetherOutcome,
  GetTogetherRequest,
  TransactOutcome,
  TransactRequest,
} from "../../src/replication/replica/transaction-requests.ts";
import type { HttpWorld } from "./http-world.ts";

const acks = { primary: 2, fallback: 0, of: 3 };

export interface StubbedTransactions {
  readonly requests: TransactRequest[];
  /** What the next transactions return, one each. The others commit. */
  readonly outcomes: (TransactOutcome | Promise<TransactOutcome>)[];
}

export const STUB_REVISION = 1_767_225_600_000_000;

export function stubTransactions({ store }: HttpWorld): StubbedTransactions {
  const stub: StubbedTransactions = { requests: [], outcomes: [] };
  const transact = async (request: TransactRequest): Promise<TransactOutcome> => {
    stub.requests.push(request);
    const etag = `"${STUB_REVISION}"`;
    return await (stub.outcomes.shift() ?? {
      status: "committed",
      revision: STUB_REVISION,
      etag,
      acks,
    });
  };
  const getTogether = ({ keys }: GetTogetherRequest): Promise<GetTogetherOutcome> => {
    const absent = { record: null, chosen: [], liveSiblings: 0, deletedSiblings: 0, acks };
    return Promise.resolve({ status: "ok", found: keys.map(() => ({ status: "ok", ...absent })) });
  };
  Object.assign(store, { transact, getTogether });
  return stub;
}
