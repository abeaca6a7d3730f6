/**
 * Above its quota, a namespace takes only writes that do not enlarge their key. A sign-out or a limiter must go on
 * working there. Each check costs a read, so it runs only above the quota.
 */
import { utf8Length } from "../core/base/bytes.ts";
import { covers } from "../core/records/context.ts";
import { liveSiblings } from "../core/records/record.ts";
import type { GetFound, GetRequest } from "../replication/replica/requests.ts";
import type { ServiceParts } from "./parts.ts";
import { quotaExceeded, type Refusal, refusalOfFailure } from "./refusal.ts";
import type { ContextValue } from "./sealer.ts";
import type { NamespaceView } from "./targets.ts";
import type { ValueAllowance } from "./value-intake.ts";

type Parts = Pick<ServiceParts, "store" | "usedBytes" | "nowForExpiryMs">;

/** Null unless the namespace is above its quota. */
export function checkQuota(parts: Parts, { entry, settings }: NamespaceView): GrowthCheck | null {
  const { bytesMax } = settings;
  if (bytesMax === null) return null;
  const bytes = parts.usedBytes(entry.id);
  if (bytes <= bytesMax) return null;
  return new GrowthCheck(parts, () => quotaExceeded(entry.name, bytes, bytesMax));
}

/** `request` has the write's own consistency, so the read needs no more owners than the write. */
class GrowthCheck {
  readonly #parts: Parts;
  readonly #refuse: () => Refusal;

  constructor(parts: Parts, refuse: () => Refusal) {
    this.#parts = parts;
    this.#refuse = refuse;
  }

  /** A put may take the bytes of the values that it replaces. @throws Refusal */
  async allowPut(
    request: GetRequest,
    context: ContextValue | null,
    metadata: string,
  ): Promise<ValueAllowance> {
    const { chosen, record } = await this.#read(request);
    const nowMs = this.#parts.nowForExpiryMs(request.session?.newestStamp);
    const isPlain = request.namespace.kind === undefined;
    const live = isPlain && record !== null ? liveSiblings(record, nowMs) : chosen;
    let bytesMax = -utf8Length(metadata);
    for (const sibling of live) {
      // The context of an atomic key is only a condition.
      if (isPlain && context !== null && !covers(context.entries, sibling.dot)) continue;
      bytesMax += sibling.valueBytes + utf8Length(sibling.metadata);
    }
    if (live.length === 0 || bytesMax < 0) throw this.#refuse();
    return { bytesMax, refuse: this.#refuse };
  }

  /** An add may change a number, but not create one. @throws Refusal */
  async allowAdd(request: GetRequest): Promise<void> {
    if ((await this.#read(request)).chosen.length === 0) throw this.#refuse();
  }

  async #read(request: GetRequest): Promise<GetFound> {
    const found = await this.#parts.store.get({ ...request, conflict: "latest" });
    if (found.status !== "ok") throw refusalOfFailure(found, request.namespace.name);
    return found;
  }
}

export type { GrowthCheck };
