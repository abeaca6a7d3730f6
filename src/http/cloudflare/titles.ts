/**
 * The titles of namespaces. They are ordinary keys, so nodes replicate them and backups contain them
 * (docs/internals/http.md#titles-of-namespaces). Callers check the rights. All functions throw an HttpProblem or a
 * Refusal.
 */

import { EVERYTHING } from "../../core/access/permit.ts";
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { BATCH_OPS_MAX, CLOUDFLARE_TITLE_CHARACTERS_MAX } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import { bytesOfValue, largeValueOf } from "../../core/records/large-value.ts";
import type { ItemOutcome } from "../../service/batch.ts";
import type { Options } from "../../service/inputs.ts";
import type { Refusal } from "../../service/refusal.ts";
import type { HttpDeps } from "../message/deps.ts";
import { createNamespace, storeSettings } from "../routes/namespace-changes.ts";
import type { AdminCall } from "./call.ts";
import { accepted } from "./errors.ts";

/** Its keys are the names of namespaces, and its values their titles. */
export const TITLES_NAMESPACE = "gyre-cloudflare-titles";

/** Strict quorums overlap, so the check for a taken title sees every title that was acknowledged. */
const options: Options = { consistency: "quorum", sloppy: false, conflict: "latest" };

export interface Titled {
  readonly id: string;
  readonly title: string;
}

export function isTitle(text: string): boolean {
  return text !== "" && text.isWellFormed() && [...text].length <= CLOUDFLARE_TITLE_CHARACTERS_MAX;
}

/** A namespace without a stored title has its name as its title. */
export async function readTitles(
  { deps, steps }: AdminCall,
  ids: readonly string[],
): Promise<Titled[]> {
  const titles: (string | null)[] = [];
  for (let from = 0; from < ids.length && hasTitles(deps); from += BATCH_OPS_MAX) {
    const keys = ids.slice(from, from + BATCH_OPS_MAX);
    const operations = keys.map((key) => ({ kind: "get", key }) as const);
    const done = await steps.batch(EVERYTHING, {
      namespace: TITLES_NAMESPACE,
      open: () => ({
        reads: options,
        receive: () => Promise.resolve({ operations, bytes: 0 }),
        valueCost: () => 0,
        render: titleOf,
      }),
    });
    for (const result of accepted(done).results) {
      if (result instanceof Error) throw result;
      titles.push(result);
    }
  }
  return ids.map((id, index) => ({ id, title: titles[index] ?? id }));
}

/** The native API can store anything there, so a value that is no title is ignored. */
function titleOf(outcome: ItemOutcome): string | null | Refusal {
  if (outcome.kind === "refused") return outcome;
  const sibling = outcome.kind === "read" ? outcome.found.chosen[0] : undefined;
  if (sibling === undefined || largeValueOf(sibling) !== null) return null;
  const text = orNull(() => utf8Decode(bytesOfValue(sibling)));
  return text !== null && isTitle(text) ? text : null;
}

export async function storeTitle(call: AdminCall, { id, title }: Titled): Promise<void> {
  const { deps, steps } = call;
  if (!hasTitles(deps)) await createPlainNamespace(call, TITLES_NAMESPACE);
  const input = { namespace: TITLES_NAMESPACE, key: id, options };
  const outcome = await steps.put(EVERYTHING, {
    ...input,
    // With a context, the new title wins whatever the nodes' clocks say.
    context: deps.service.contextAfter(accepted(await steps.get(EVERYTHING, input))),
    contentType: "text/plain; charset=utf-8",
    expiry: { ttlSeconds: 0 },
    receive: (intake) => intake.whole(utf8Encode(title)),
  });
  accepted(outcome);
}

/** Ignores a refusal: the title of a namespace that does not exist is never read. */
export async function forgetTitle({ deps, steps }: AdminCall, id: string): Promise<void> {
  if (!hasTitles(deps)) return;
  await steps.delete(EVERYTHING, { namespace: TITLES_NAMESPACE, key: id, options });
}

/** Creates it with the default settings, and announces it to all nodes. False if it existed. */
export async function createPlainNamespace(
  { deps, steps }: AdminCall,
  name: string,
): Promise<boolean> {
  const isNew = await createNamespace(deps, name, {});
  await storeSettings(deps, await steps.findNamespace(name), {});
  return isNew;
}

function hasTitles({ membership }: HttpDeps): boolean {
  return membership.layout()?.namespaceByName(TITLES_NAMESPACE) !== undefined;
}
