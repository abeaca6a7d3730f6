/** Looks up, creates and changes namespaces. */

import { checkString, fieldsOf } from "../contract/checks.ts";
import {
  adviseKind,
  GyreError,
  kindFlags,
  type NamespaceKind,
  ownError,
} from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { toJson } from "../contract/json.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { NAMESPACE_OPTIONS } from "../contract/option-names.ts";
import type {
  CallOptions,
  Namespace,
  NamespaceChanges,
  NamespaceOptions,
  PartitionKeyRule,
} from "../contract/types.ts";
import { CONTENT_TYPE, fromUtf8, JSON_TYPE, namespacePath } from "../contract/wire.ts";
import { limitsOf, withInherited } from "../encoding/inherited.ts";
import { readSuccess } from "../encoding/responses.ts";
import { errorOf, jsonOf } from "../transport/failures.ts";
import type { Pacer, Requester } from "../transport/request.ts";
import { otherPlacement, otherSettings } from "./namespace-differences.ts";
import { afterWrite, isForeign, isOwnGyreError, type Sources } from "./own-errors.ts";

/**
 * A new namespace is visible a moment before its settings are stored. So that programs can start together, one that
 * finds other settings looks again for this long, and at most this often, before it rejects.
 */
const SETTLE_MS = 2_000;
const SETTLE_LOOKS_MAX = 8;

/** Rejects if the namespace is missing, also where a 404 is a result, with the command that creates it. */
export async function inNamespace(
  sent: Promise<HttpResponse>,
  kind: NamespaceKind,
  call: Sources,
): Promise<HttpResponse> {
  try {
    const response = await sent;
    if (response.status === 404 && fromUtf8(response.body).includes('"namespace_not_found"'))
      throw errorOf(response);
    return response;
  } catch (error) {
    throw isForeign(error, call) ? error : adviseKind(error, kind);
  }
}

export async function fetchNamespace(
  sender: Pick<Requester, "send">,
  namespace: string,
  options: CallOptions,
): Promise<Namespace & { readonly endpoint: string }> {
  const response = await sender.send({
    method: "GET",
    target: namespacePath("namespaces", namespace),
    repeatable: true,
    kind: "lookup",
    accept: [200],
    ...limitsOf(options),
  });
  return { ...readNamespace(response), endpoint: response.endpoint };
}

function readNamespace(response: HttpResponse): Namespace {
  const read = jsonOf(response);
  if (!read["kind"]) throw errorOf(response);
  return read as unknown as Namespace;
}

/** The flags of `gyre namespace create`, each after a space. */
function ruleFlags(rule: PartitionKeyRule | undefined): string {
  if (!rule) return "";
  const quote = rule.delimiter === "'" ? '"' : "'";
  return ` --partition-key-delimiter ${quote}${rule.delimiter}${quote} --partition-key-depth ${rule.depth}`;
}

/** Looks before it writes: any token of the namespace may look, and a PUT alone would change its settings. */
export async function makeNamespace(
  sender: Requester & Pacer,
  name: string,
  options: NamespaceOptions,
  mayExist: boolean,
): Promise<Namespace> {
  checkString("a namespace", name);
  fieldsOf(options, '{ kind: "atomic" }');
  refuseUnknown(mayExist ? "ensureNamespace" : "createNamespace", options, NAMESPACE_OPTIONS);
  const { timeoutMs, signal, kind = "plain", ...given } = withInherited(options);
  const { windowSeconds, partitionKey, transactions: _, policy: _policy, ...settings } = given;
  const leftMs = sender.countdown(timeoutMs);
  const call = () => ({ timeoutMs: leftMs(), signal });
  const look = () => fetchNamespace(sender, name, call());
  let isRepeat: boolean | undefined;
  let found = await look().catch((error: unknown) => {
    if (isOwnGyreError(error, { signal }) && error.code === "namespace_not_found") return error;
    throw error;
  });
  if (found instanceof GyreError) {
    const response = await sender.send({
      method: "PUT",
      target: namespacePath("namespaces", name),
      headers: { [CONTENT_TYPE]: JSON_TYPE, "if-none-match": "*" },
      body: toJson("the settings", { ...given, kind }),
      repeatable: true,
      accept: [200, 201, 403, 412],
      ...call(),
    });
    if (response.status === 201) return readSuccess(response, readNamespace);
    isRepeat = response.isRepeat;
    if (response.status === 403) {
      const { problem, message } = errorOf(response);
      adviseKind(found, kind, windowSeconds, ruleFlags(partitionKey));
      throw new GyreError(response, {
        ...problem,
        detail: `${message}. ${found.message}`,
        ...(isRepeat && { indeterminate: true }),
      });
    }
    found = await look().catch((error: unknown) => {
      throw isRepeat || response.status === 200 ? afterWrite(error, { signal }) : error;
    });
  }
  const settleMs = sender.countdown(Math.min(SETTLE_MS, leftMs() / 2));
  for (let looks = 1; ; looks++) {
    const { endpoint, ...namespace } = found;
    const refusal = (code: string, detail: string): GyreError =>
      ownError(409, endpoint, {
        code,
        detail: `The namespace "${name}" ${detail}`,
        indeterminate: isRepeat,
      });
    const fixed = fixedDifference(namespace, kind, given);
    if (fixed) throw refusal(...fixed);
    if (!(mayExist || isRepeat)) throw refusal("namespace_exists", "exists");
    const others = otherSettings(namespace, settings, isRepeat === true).join(", ");
    if (others === "") return namespace;
    // An attempt that failed halfway may have created the namespace without its settings.
    if (isRepeat) throw refusal("namespace_exists", `has other settings: ${others}`);
    if (looks === SETTLE_LOOKS_MAX || settleMs() <= 0) {
      const advice = `Change that with \`gyre namespace set ${name}\`, or leave the setting out`;
      throw refusal("settings_differ", `has ${others}. ${advice}`);
    }
    await sender.pause(looks, signal);
    found = await look();
  }
}

/** The node refuses a change of what is fixed at creation, and says what the namespace has. */
export async function changeNamespace(
  sender: Requester,
  name: string,
  changes: NamespaceChanges,
  pacer: Pacer,
): Promise<Namespace> {
  checkString("a namespace", name);
  fieldsOf(changes, "{ bytesMax: 1_000_000 }");
  refuseUnknown("updateNamespace", changes, NAMESPACE_OPTIONS);
  const { timeoutMs, signal, ...settings } = withInherited(changes);
  const body = toJson("the settings", settings);
  const leftMs = pacer.countdown(timeoutMs);
  // A PUT creates a missing namespace, and nodes of 0.8.0 do so despite If-Match.
  await fetchNamespace(sender, name, { timeoutMs: leftMs(), signal });
  const response = await sender.send({
    method: "PUT",
    target: namespacePath("namespaces", name),
    headers: { [CONTENT_TYPE]: JSON_TYPE, "if-match": "*" },
    body,
    repeatable: true,
    accept: [200],
    timeoutMs: leftMs(),
    signal,
  });
  return readSuccess(response, readNamespace);
}

/** The first difference in what a namespace has from the moment of its creation. */
function fixedDifference(
  namespace: Namespace,
  kind: NamespaceKind,
  { windowSeconds, partitionKey, policy }: NamespaceOptions,
): readonly [code: string, detail: string] | undefined {
  const window = namespace.windowSeconds;
  if (namespace.kind !== kind || (windowSeconds ?? window) !== window) {
    const detail = `was created with ${kindFlags(namespace.kind, window)}: want ${kindFlags(kind, windowSeconds)}`;
    return ["kind_fixed", detail];
  }
  const rule = ruleFlags(namespace.partitionKey);
  if (partitionKey && rule !== ruleFlags(partitionKey)) {
    const detail = `was created with${rule || " no partition key"}: want${ruleFlags(partitionKey)}`;
    return ["partition_key_fixed", detail];
  }
  const placement = otherPlacement(namespace, policy);
  if (placement) return ["policy_fixed", `${placement}. That cannot change: use another namespace`];
  return undefined;
}
