/** Read-modify-write: implements GyreClient.update and updateJson. */

import { cannotUse, checkCall, checkFunction, checkWrite } from "../contract/checks.ts";
import { type GyreError, ownError } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { toJson } from "../contract/json.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import {
  PUT_OPTIONS,
  UPDATE_JSON_OPTIONS,
  UPDATE_OPTIONS,
  WRITE_OPTIONS,
} from "../contract/option-names.ts";
import { checkSchema, type Schema, type SchemaOption, validate } from "../contract/schema.ts";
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
import { DEFAULT_TTL, JSON_TYPE, TOUCHES } from "../contract/wire.ts";
import { exactJson } from "../encoding/content.ts";
import { pickKnown, withInherited } from "../encoding/inherited.ts";
import { liveValues, readGetResponse } from "../encoding/responses.ts";
import { TOUCH_TERMS, type WithTouchTerms } from "../encoding/writes.ts";
import { Attempts } from "./attempts.ts";
import { changedArgument, snapshotOf } from "./changed-argument.ts";
import type { Defaults } from "./defaults.ts";
import { isOwnGyreError } from "./own-errors.ts";
import { conditionOf } from "./update-condition.ts";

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
  readonly known: Known;
  /** The conflict policy of the read. Its absence leaves it to the options or the namespace, as a get does. */
  readonly conflict?: "siblings";
  /** Of a value that has no predecessor. */
  readonly contentType?: string;
  /** @throws GyreError if the function cannot be given all of them. */
  decode(values: readonly GyreValue[], endpoint: string): Given | Promise<Given>;
  encode(next: Next): PutValue | Promise<PutValue>;
  /** Called before the function gets `given`. The result tells afterwards whether it has changed that. */
  track(given: Given, values: readonly GyreValue[]): () => boolean;
}

export const BYTES: Format<readonly GyreValue[], PutValue> = {
  method: "update",
  known: UPDATE_OPTIONS,
  conflict: "siblings",
  decode: (values) => values,
  encode: (next) => next,
  track: ([...values]) => {
    // Of a copy of the array, because sorting the siblings changes none of them.
    const before = snapshotOf(values);
    return () => snapshotOf(values) !== before;
  },
};

export function jsonFormat<T>(
  key: string,
  schema: Schema<T, unknown> | undefined,
): Format<T | undefined, T> {
  return {
    method: "updateJson",
    known: UPDATE_JSON_OPTIONS,
    contentType: JSON_TYPE,
    decode: async (values, endpoint) => {
      if (values.length > 1) throw severalValues(key, values.length, endpoint);
      const [old] = values;
      if (old && schema) await validate(schema, "stored value", key, old.json());
      return old && exactJson<T>(old, key);
    },
    encode: async (next) => {
      const text = toJson("a value", next);
      if (schema) await validate(schema, "new value", key, JSON.parse(text));
      return text;
    },
    track:
      (given, [old]) =>
      () =>
        old !== undefined && JSON.stringify(given) !== JSON.stringify(exactJson(old, key)),
  };
}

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
  refuseUnknown(format.method, options, format.known);
  checkSchema((options as SchemaOption<unknown, unknown>).schema);
  if (options.ifUnchanged && (options.ifMatch ?? options.ifNoneMatch))
    throw cannotUse("ifUnchanged together with ifMatch or ifNoneMatch: pass only one of them");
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
  const given = withInherited(options);
  const { namespace, signal, consistency, resolve } = given;
  const write = pickKnown(options, PUT_OPTIONS);
  const conflict = format.conflict ?? (resolve ? "siblings" : options.conflict);
  const call = () => ({ namespace, signal, consistency, timeoutMs: attempts.leftMs() });
  const isAtomic = (): boolean => defaults.ids.atomic.has(namespace ?? client.namespace);
  // An atomic key remembers a refusal under the caller's idempotency key, so that cannot be used again.
  const isKeyUsedUp = (): boolean => write.idempotencyKey !== undefined && isAtomic();
  /** The latest conflict. Only the read after it may tell that the key is atomic. */
  let lost: GyreError | undefined;
  /** A refusal of the write that may only mean that the value which was read has expired since. */
  let refused: { readonly etag: string; readonly error: unknown } | undefined;
  /** A node that has not heard of the cluster's version yet has refused to ignore touches. */
  let isStrict = false;
  for (;;) {
    const response = await attempts.read(() =>
      read(key, { ...call(), resolve, conflict, fresh: true }),
    );
    const got = readGetResponse(response, defaults.numbers, key, resolve);
    const etag = got.status === "missing" ? undefined : got.etag;
    if (refused && refused.etag === etag) throw refused.error;
    if (lost && isKeyUsedUp()) throw lost;
    const values = liveValues(got);
    const argument = await format.decode(values, response.endpoint);
    const isChanged = format.track(argument, values);
    const value = await change(argument);
    if (value === undefined && isChanged())
      throw changedArgument(format.method, "return the new value");
    if (value === undefined) return undefined;
    const encoded = value === null ? null : await format.encode(value);
    const condition = conditionOf(given, response, etag, isAtomic());
    // An atomic key without a value cannot be told from a plain one, and refuses an outdated context too.
    const mayLose = (condition?.mayLose ?? true) && !isKeyUsedUp();
    if (!(await attempts.mayWrite(mayLose && condition ? [key] : []))) continue;
    const wanted = {
      ...write,
      ...(condition && { ...condition.fields, conflict }),
      context: got.context,
    };
    const terms = isStrict ? {} : touchTermsOf(given, response, value === null);
    let expires: number | undefined;
    try {
      if (value === null) {
        // The options may have a `ttl` for the other outcome. The server refuses that on a delete.
        const deletion = { ...pickKnown(wanted, WRITE_OPTIONS), ...terms, ...call() };
        return { ...(await attempts.write(() => client.delete(key, deletion))), value: null };
      }
      const [old] = values;
      if (!terms[TOUCH_TERMS]) expires = keptExpiry(old, response, write);
      const { contentType = old?.contentType ?? format.contentType, metadata = old?.metadata } =
        write;
      const put = {
        ...wanted,
        ...terms,
        contentType,
        metadata,
        expires: expires ?? write.expires,
        ...call(),
      };
      return { ...(await attempts.write(() => client.put(key, encoded as PutValue, put))), value };
    } catch (error) {
      // After an attempt that may be stored, calling `change` again could apply it twice.
      if (!isOwnGyreError(error, { signal }) || error.indeterminate) throw error;
      if (error.status === 400 && expires && etag !== undefined && attempts.leftMs() > 0) {
        refused = { etag, error };
        continue;
      }
      if (error.code === "members_too_old" && !isStrict) {
        isStrict = true;
        continue;
      }
      if (!mayLose || error.code !== "precondition_failed") throw error;
      lost = error;
      await attempts.afterConflict({ ...error.problem, key }, key);
    }
  }
}

/**
 * Lets the write pass the touches since the read, if the cluster can, and keep the expiry that they have set. An ETag
 * of the caller's own is meant exactly, as that of a lock is.
 */
function touchTermsOf(
  { ifMatch = "*", ifNoneMatch, ttl, expires }: UpdateOptions,
  { headers, status }: HttpResponse,
  isDelete: boolean,
): WithTouchTerms {
  if (status !== 200 || !headers.has(TOUCHES) || ifMatch !== "*" || ifNoneMatch) return {};
  const isGiven = ttl !== undefined || expires !== undefined;
  const keeps = !(isDelete || isGiven) && headers.get(DEFAULT_TTL) === "0";
  return { [TOUCH_TERMS]: { ignoreTouches: true, keepTtl: keeps || undefined } };
}

/** The write would replace values that the function has not seen. */
function severalValues(key: string, count: number, endpoint: string): GyreError {
  return ownError(412, endpoint, {
    code: "precondition_failed",
    reason: "several_values",
    key,
    detail: `Cannot update ${JSON.stringify(key)}: it has ${count} concurrent values, and the function takes one. Pass resolve to merge them, or use update, which gets all. Nothing was written`,
  });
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
  const defaultTtl = headers.get(DEFAULT_TTL);
  if (defaultTtl === null)
    throw ownError(502, endpoint, {
      detail: `Cannot update an expiring value: the response of ${endpoint} lacks Gyre-Default-TTL. Let the proxy pass that header, or upgrade the node`,
    });
  return Number(defaultTtl) > 0 ? undefined : old.expires;
}
