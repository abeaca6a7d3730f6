/** Implements GyreClient.getAndTouch. Nodes have no such operation, but a batch runs those of one key in order. */

import { checkCall, checkWrite } from "../contract/checks.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { CALL_OPTIONS, TOUCH_OPTIONS, WRITE_OPTIONS } from "../contract/option-names.ts";
import type {
  BatchOperation,
  BatchResult,
  CallOptions,
  GyreClient,
  PutOptions,
  TouchedValue,
  TouchOptions,
} from "../contract/types.ts";
import { keyPath } from "../contract/wire.ts";
import { pick, pickKnown } from "../encoding/inherited.ts";
import { readSibling } from "../encoding/responses.ts";
import type { Defaults } from "./defaults.ts";
import { afterWrite, isOwnGyreError } from "./own-errors.ts";
import { hasLifetimeLeft, lacksThreshold } from "./touch.ts";

/** A batch does not retry an operation that fails, so whatever it leaves undone is sent again as a single request. */
export async function getAndTouch(
  defaults: Defaults,
  client: GyreClient,
  key: string,
  options: TouchOptions,
): Promise<TouchedValue | undefined> {
  checkWrite(options);
  checkCall(options);
  refuseUnknown("getAndTouch", options, TOUCH_OPTIONS);
  // JSON would carry a key that a touch refuses.
  keyPath(client.namespace, key);
  const leftMs = defaults.pacer.countdown(options.timeoutMs);
  const call = () => ({ ...pickKnown(options, CALL_OPTIONS), timeoutMs: leftMs() });
  let touch = pickKnown(options, TOUCH_OPTIONS);
  const expiry = pick(touch as TouchOptions & PutOptions, "ttl", "expires", "ifTtlBelow");
  const operations = [
    { op: "touch", key, ...expiry },
    { op: "get", key },
  ] as BatchOperation[];
  const [touched, read] = isUnconditional(options)
    ? await client.batch(operations, call()).catch(ignoreInvalid(call()))
    : [];
  if (touched?.error?.["code"] === "not_found") return undefined;
  let isTouched = touched?.status === 204;
  if (lacksThreshold(touched?.error)) {
    // The node has run only the get, which mostly shows that no touch is needed.
    if (read?.error?.["code"] === "not_found") return undefined;
    isTouched =
      read?.status === 200 && hasLifetimeLeft(defaults, read.expires ?? null, touch.ifTtlBelow);
    if (read?.status === 200) touch = { ...touch, ifTtlBelow: undefined };
  }
  try {
    if (isTouched && read?.status === 200) {
      const value = readSibling(read as Required<BatchResult>, key);
      return Object.assign(value, pick(read, "revision", "etag")) as TouchedValue;
    }
    isTouched ||= !!(await client.touch(key, { ...touch, ...call() } as TouchOptions));
    if (!isTouched) return undefined;
    const got = await client.get(key, { ...call(), fresh: true });
    if (got.status !== "found") return undefined;
    return Object.assign(got.value, pick(got, "revision", "etag")) as TouchedValue;
  } catch (error) {
    throw isTouched || touched?.error?.["indeterminate"] ? afterWrite(error, call()) : error;
  }
}

/** Only a touch without conditions, or other options of a write, means the same when it is sent a second time. */
function isUnconditional(options: TouchOptions): boolean {
  return Object.entries(pickKnown(options, WRITE_OPTIONS)).every(
    ([name, value]) => value === undefined || name in CALL_OPTIONS,
  );
}

/** A plain namespace refuses the batch for its repeated key. The single touch then gets an error that helps. */
function ignoreInvalid(call: CallOptions): (error: unknown) => readonly BatchResult[] {
  return (error) => {
    if (isOwnGyreError(error, call) && error.status === 400 && !error.indeterminate) return [];
    throw error;
  };
}
