/**
 * Makes the members of a machine share each namespace's rate limit.
 *
 * Dividing the limit would leave a hot key only its member's part, and asking one keeper would delay every request.
 * So each member has a copy of the whole bucket, decides alone, and tells the others what it has let in, for which
 * token. They add that to their copies. What members let in before they hear of each other overfills the bucket, and
 * delays the next operations as a large batch does, so the average stays at the limit.
 *
 * A member that has missed some of this, by a restart or a pause, would see space sooner than the others for as long
 * as the bucket stays full, and take all of it. Its next message therefore asks for their debts.
 */
import { decode, encode } from "@msgpack/msgpack";
import type { Caller } from "../../core/access/fair-shares.ts";
import type { JsonData } from "../../core/encoding/json-data.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import type { LocalChannel } from "../../env/local-channel.ts";
import type { Debt } from "./rate-limit.ts";

const TAKEN = 23;
/** A member tells the others once it has let in this share of one second's allowance, or after this long. */
const UNTOLD_SHARE = 0.01;
const UNTOLD_MAX_MS = 50;
/** A bucket holds one second's allowance, so time has paid for what was let in before that. */
const OUTDATED_MS = 1_000;

/** This member's copies of the buckets. Both functions ignore a namespace that has no limit here. */
export interface Buckets {
  charge(debt: Debt): void;
  raiseTo(debt: Debt): void;
  debts(): Debt[];
}

/** MessagePack keeps at least what JSON does. */
type Taken = JsonData<{
  readonly debts: readonly Debt[];
  readonly wantsDebts: boolean;
}>;

export class SharedRateLimits {
  readonly #localChannel: LocalChannel;
  readonly #clock: Clock;
  readonly #buckets: Buckets;
  /** By namespace, and by token id. */
  readonly #untold = new Map<string, { all: number; byToken: Map<string | null, number> }>();
  #timer: Timer | null = null;
  #isDue = false;
  #hasMissed = true;

  constructor(localChannel: LocalChannel, clock: Clock, buckets: Buckets) {
    this.#localChannel = localChannel;
    this.#clock = clock;
    this.#buckets = buckets;
    localChannel.handle(TAKEN, (bytes, { ageMs }) => {
      const { debts, wantsDebts } = decode(bytes) as Taken;
      if (ageMs > OUTDATED_MS) this.#hasMissed = true;
      else for (const debt of debts) buckets.charge(debt);
      return encode(wantsDebts ? buckets.debts() : []);
    });
  }

  /** Call for what this member has let in under a limit of `perSecond`. */
  noteTaken({ namespace, tokenId }: Caller, operations: number, perSecond: number): void {
    if (operations === 0) return;
    const untold = this.#untold.get(namespace) ?? { all: 0, byToken: new Map() };
    this.#untold.set(namespace, untold);
    untold.all += operations;
    untold.byToken.set(tokenId, (untold.byToken.get(tokenId) ?? 0) + operations);
    if (this.#isDue) return;
    if (untold.all >= UNTOLD_SHARE * perSecond) {
      this.#isDue = true;
      this.#clock.endOfTurn(this.#tell);
    } else this.#timer ??= this.#clock.after(UNTOLD_MAX_MS, this.#tell);
  }

  readonly #tell = (): void => {
    this.#timer?.cancel();
    this.#timer = null;
    this.#isDue = false;
    const debts = [...this.#untold].flatMap(([namespace, { byToken }]) =>
      [...byToken].map(([tokenId, operations]) => ({ namespace, tokenId, operations })),
    );
    this.#untold.clear();
    const bytes = encode({ debts, wantsDebts: this.#hasMissed } satisfies Taken);
    const localChannel = this.#localChannel;
    for (let index = 0; index < localChannel.count; index++) {
      if (index === localChannel.index || localChannel.nodeIdOf(index) === undefined) continue;
      this.#hasMissed = false;
      // A member that hangs gets messages until it would find the first one outdated, and so knows of its gap.
      const called = localChannel.call(index, TAKEN, bytes, 0, { silenceMs: 2 * OUTDATED_MS });
      called.then(this.#adopt, () => undefined);
    }
  };

  readonly #adopt = (bytes: Uint8Array): void => {
    for (const debt of decode(bytes) as Debt[]) this.#buckets.raiseTo(debt);
  };
}
