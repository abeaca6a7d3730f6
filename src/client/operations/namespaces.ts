/** Looks up and creates namespaces. */

import { checkString, fieldsOf } from "../contract/checks.ts";
import {
  adviseKind,
  GyreError,
  kindFlags,
  type NamespaceKind,
  ownError,
} from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { refuseUnknown } from "../contract/known-options.ts";
import { NAMESPACE_OPTIONS } from "../contract/option-names.ts";
import type {
  CallOptions,
  Namespace,
  NamespaceOptions,
  PartitionKeyRule,
} from "../contract/types.ts";
import { CONTENT_TYPE, fromUtf8, JSON_TYPE, namespacePath } from "../contract/wire.ts";
import { limitsOf, withInherited } from "../encoding/inherited.ts";
import { readSuccess } from "../encoding/responses.ts";
import { errorOf, jsonOf } from "../transport/failures.ts";
import type { Pacer, Requester } from "../transport/request.ts";
import { afterWrite, isForeign, isOwnGyreError, type Sources } from "./own-errors.ts";

export const TRANSACTIONS_FLAG = " --transactions true";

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
  const {
    timeoutMs,
    signal,
    kind = "plain",
    partitionKey,
    transactions,
    ...settings
  } = withInherited(options);
  const { windowSeconds } = settings;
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
      body: JSON.stringify({ ...settings, kind, partitionKey, transactions }),
      repeatable: true,
      accept: [200, 201, 403, 412],
      ...call(),
    });
    if (response.status === 201) return readSuccess(response, readNamespace);
    isRepeat = response.isRepeat;
    if (response.status === 403) {
      const { problem, message } = errorOf(response);
      const flags = ruleFlags(partitionKey) + (transactions ? TRANSACTIONS_FLAG : "");
      adviseKind(found, kind, windowSeconds, flags);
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
  const { endpoint, ...namespace } = found;
  // A creation sends every option, and the server refuses an unknown one. It has settings that the type lacks.
  const settable = Object.fromEntries(Object.keys(namespace).map((setting) => [setting, false]));
  if (mayExist) refuseUnknown("ensureNamespace", options, { ...settable, ...NAMESPACE_OPTIONS });
  const refusal = (code: string, detail: string): GyreError =>
    ownError(409, endpoint, {
      code,
      detail: `The namespace "${name}" ${detail}`,
      indeterminate: isRepeat,
    });
  const window = namespace.windowSeconds;
  if (namespace.kind !== kind || (windowSeconds ?? window) !== window) {
    const detail = `was created with ${kindFlags(namespace.kind, window)}: want ${kindFlags(kind, windowSeconds)}`;
    throw refusal("kind_fixed", detail);
  }
  const rule = ruleFlags(namespace.partitionKey);
  if (partitionKey && rule !== ruleFlags(partitionKey)) {
    const detail = `was created with${rule || " no partition key"}: want${ruleFlags(partitionKey)}`;
    throw refusal("partition_key_fixed", detail);
  }
  if (transactions && !namespace.transactions) {
    const detail = `has no transactions. To enable them: gyre namespace set ${name}${TRANSACTIONS_FLAG}`;
    throw refusal("transactions_disabled", detail);
  }
  // An attempt that failed halfway may have created the namespace without its settings.
  const lacks = ([setting, value]: [string, unknown]): boolean =>
    setting !== "policy" && value !== undefined && value !== namespace[setting as keyof Namespace];
  if (isRepeat ? Object.entries(settings).some(lacks) : !mayExist)
    throw refusal("namespace_exists", isRepeat ? "has other settings" : "exists");
  return namespace;
}
