/** Read-modify-write: implements GyreClient.update and updateJson. */

import { checkCall, checkFunction, checkWrite } from "../contract/checks.ts";
import { ownError } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { PUT_OPTIONS, UPDATE_OPTIONS, WRITE_OPTIONS } from "../contract/option-names.ts";
import type {
  Changed,
  GyreClient,
  GyreValue,
  PutOptions,
  PutValue,
  ReadOptions,
  UpdateOptions,
  UpdateResult,
} from "../contract/types.ts";
import { JSON_TYPE } from "../contract/wire.ts";
import { pickKnown, withInherited } from "../encoding/inherited.ts";
import { liveValues, readGetResponse } from "../encoding/responses.ts";
import { Attempts } from "./attempts.ts";
import type { Defaults } from "./defaults.ts";
import { isOwnGyreError } from "./own-errors.ts";

/** Each takes one round trip between replicas. */
const READS_PER_WRITE = 1;

export interface Updater {
  readonly client: GyreClient;
  readonly defaults: Defaults;
  /** Sends a get. */
  read(key: string, options: ReadOptions): Promise<HttpResponse>;
}

/** How update and updateJson differ. */
interface Format<Given, Next> {
  readonly method: string;
  /** The conflict policy of the read. Its absence leaves it to the options or the namespace, as a get does. */
  readonly conflict?: "siblings";
  /** Of a value that has no predecessor. */
  readonly contentType?: string;
  decode(values: readonly GyreValue[]): Given;
  encode(next: Next): PutValue;
}

export const BYTES: Format<readonly GyreValue[], PutValue> = {
  method: "update",
  conflict: "siblings",
  decode: (values) => values,
  encode: (next) => next,
};

export const JSON_FORMAT = {
  method: "updateJson",
  contentType: JSON_TYPE,
  decode: <T>([value]: readonly GyreValue[]) => value?.json<T>(),
  encode: (next: unknown) => JSON.stringify(next),
};

export async function updateKey<Given, Next>(
  updater: Updater,
  format: Format<Given, Next>,
  key: string,
  change: (given: Given) => Changed<Next>,
  options: UpdateOptions,
): Promise<UpdateResult<Next> | undefined> {
  checkFunction("the update function", change);
  checkWrite(options);
  checkCall(options);
  refuseUnknown(format.method, options, UPDATE_OPTIONS);
  const attempts = new Attempts(updater.defaults, options, READS_PER_WRITE);
  try {
    return await repeatUpdate(updater, attempts, format, key, change, options);
  } finally {
    attempts.end();
  }
}

async function repeatUpdate<Given, Next>(
  { client, defaults, read }: Updater,
  attempts: Attempts,
  format: Format<Given, Next>,
  key: string,
  change: (given: Given) => Changed<Next>,
  options: UpdateOptions,
): Promise<UpdateResult<Next> | undefined> {
  const { namespace, signal, consistency, resolve, ifUnchanged } = withInherited(options);
  const write = pickKnown(options, PUT_OPTIONS);
  const conflict = format.conflict ?? (resolve ? "siblings" : options.conflict);
  const call = () => ({ namespace, signal, consistency, timeoutMs: attempts.leftMs() });
  // On an atomic key the context is a condition. The caller's own condition would fail again, and the
  // caller's idempotency key is used up by a refusal.
  const mayLose =
    ifUnchanged || (write.ifMatch ?? write.ifNoneMatch ?? write.idempotencyKey) === undefined;
  /** A refusal of the write that may only mean that the value which was read has expired since. */
  let refused: { readonly etag: string; readonly error: unknown } | undefined;
  for (;;) {
    const response = await attempts.read(() =>
      read(key, { ...call(), resolve, conflict, fresh: true }),
    );
    const got = readGetResponse(response, defaults.numbers, key, resolve);
    const etag = got.status === "missing" ? undefined : got.etag;
    if (refused && refused.etag === etag) throw refused.error;
    const values = liveValues(got);
    const value = await change(format.decode(values));
    if (value === undefined) return undefined;
    // Elsewhere the write becomes a sibling, and is never refused.
    const isConditional = ifUnchanged || defaults.ids.atomic.has(namespace ?? client.namespace);
    if (!(await attempts.mayWrite(mayLose && isConditional ? [key] : []))) continue;
    const condition = etag === undefined ? { ifNoneMatch: "*" } : { ifMatch: etag };
    const wanted = {
      ...write,
      ...(ifUnchanged && { ...condition, conflict }),
      context: got.context,
    };
    const encoded = value === null ? null : format.encode(value);
    let expires: number | undefined;
    try {
      if (value === null) {
        // The options may have a `ttl` for the other outcome. The server refuses that on a delete.
        const deletion = { ...pickKnown(wanted, WRITE_OPTIONS), ...call() };
        return { ...(await attempts.write(() => client.delete(key, deletion))), value: null };
      }
      const [old] = values;
      expires = keptExpiry(old, response, write);
      const { contentType = old?.contentType ?? format.contentType, metadata = old?.metadata } =
        write;
      const put = {
        ...wanted,
        contentType,
        metadata,
        expires: expires ?? write.expires,
        ...call(),
      };
      return { ...(await attempts.write(() => client.put(key, encoded as PutValue, put))), value };
    } catch (error) {
      // After an attempt that may be stored, calling `change` again could apply it twice.
      if (!isOwnGyreError(error, { signal }) || error.indeterminate) throw error;
      if (error.status === 400 && expires && etag !== undefined && attempts.leftMs() > 0)
        refused = { etag, error };
      else if (mayLose && error.code === "precondition_failed")
        await attempts.afterConflict({ ...error.problem, key }, key);
      else throw error;
    }
  }
}

/**
 * The old value's expiry, unless the caller gives another or the namespace's default TTL is to renew it.
 * @throws GyreError if the response does not tell. A guess could make the value expire too early.
 */
function keptExpiry(
  old: GyreValue | undefined,
  { headers, endpoint }: HttpResponse,
  options: PutOptions,
): number | undefined {
  if (!old?.expires || options.ttl !== undefined || options.expires !== undefined) return undefined;
  const defaultTtl = headers.get("gyre-default-ttl");
  if (defaultTtl === null)
    throw ownError(502, endpoint, {
      detail: `Cannot update an expiring value: the response of ${endpoint} lacks Gyre-Default-TTL. Let the proxy pass that header, or upgrade the node`,
    });
  return Number(defaultTtl) > 0 ? undefined : old.expires;
}
