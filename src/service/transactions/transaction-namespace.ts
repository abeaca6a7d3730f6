/** Finds the namespace of a transaction, and has the layout record its first one. */
import { within } from "../../env/worker.ts";
import type { Running } from "../entry.ts";
import type { ServiceParts } from "../parts.ts";
import { namespaceNotFound, notReady, Refusal } from "../refusal.ts";
import { findOpenNamespace, type NamespaceView, refreshInTime } from "../targets.ts";

/** Asks peers before it refuses, because the namespace may have been made anew. @throws Refusal */
export async function findAtomicNamespace(
  parts: ServiceParts,
  name: string,
  parent: Running,
): Promise<NamespaceView> {
  const { permit } = parent.operation;
  const known = await findOpenNamespace(parts, permit, name, parent);
  if (known.entry.kind === "atomic") return known;
  await refreshInTime(parts, parent);
  const view = await findOpenNamespace(parts, permit, name, parent);
  if (view.entry.kind === "atomic") return view;
  throw new Refusal(
    "transactions_disabled",
    `The namespace "${name}" is not atomic, so it cannot have transactions. Create another with \`gyre namespace create NAME --kind atomic\``,
  );
}

/**
 * Has the voters note in the layout that the namespace's rows may hold intents, and returns it as it is then.
 * @param untilMs on the monotonic clock. The proposal goes on after that, for the retry.
 * @throws Refusal
 */
export async function allowIntents(
  { env: { clock }, membership }: ServiceParts,
  view: NamespaceView,
  untilMs: number,
): Promise<NamespaceView> {
  const { id, name } = view.entry;
  const leftMs = Math.max(0, untilMs - clock.monotonicMs());
  const outcome = await within(clock, leftMs, membership.enableTransactions(view.entry));
  const layout = membership.layout();
  const entry = layout?.namespaceByName(name);
  if (entry === undefined) throw namespaceNotFound(name);
  if (entry.id === id && entry.transactions === true) return { ...view, entry };
  const reason = outcome !== undefined && "reason" in outcome ? ` (${outcome.reason})` : "";
  throw notReady(
    `The first transaction in the namespace "${name}" needs a majority of the voters, and this node does not have their decision yet${reason}. Nothing was done; retry, or use another node`,
  );
}
