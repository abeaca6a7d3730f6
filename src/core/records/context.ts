/**
 * Operations on causal contexts: vector clocks (version vectors) as sorted arrays. The types are in version.ts. A
 * context has a handful of entries, so searches are linear. Functions return an argument uncopied if it is the result.
 */
import { FormatError } from "../base/errors.ts";
import type { ActorId } from "../base/ids.ts";
import { BALLOT_MAX, COUNTER_MAX, EPOCH_MAX } from "../base/limits.ts";
import { ATOMIC_ACTOR } from "./atomic-columns.ts";
import type { Context, Dot } from "./version.ts";

/** By actor bytes, then epoch, then counter. Negative, zero or positive. */
export function compareDots(a: Dot, b: Dot): number {
  return compareColumns(a, b) || a.counter - b.counter;
}

function compareColumns(a: Dot, b: Dot): number {
  if (a.actor === b.actor) return a.epoch - b.epoch;
  return a.actor < b.actor ? -1 : 1;
}

export function equalDots(a: Dot, b: Dot): boolean {
  return a.counter === b.counter && a.epoch === b.epoch && a.actor === b.actor;
}

/** The highest counter seen for (actor, epoch), or 0. */
export function entryOf(context: Context, actor: ActorId, epoch: number): number {
  for (const entry of context) {
    if (entry.epoch === epoch && entry.actor === actor) return entry.counter;
  }
  return 0;
}

/** True when the context has seen the dot. */
export function covers(context: Context, dot: Dot): boolean {
  return entryOf(context, dot.actor, dot.epoch) >= dot.counter;
}

/** The newest (epoch, counter) of one actor, or null if the context has no entry for it. */
export function highestOf(
  context: Context,
  actor: ActorId,
): { readonly epoch: number; readonly counter: number } | null {
  let highest: Dot | null = null;
  for (const entry of context) {
    // An actor's entries are adjacent, in ascending order of epoch.
    if (entry.actor === actor) highest = entry;
  }
  return highest;
}

/** True when `a` has seen everything that `b` has. */
export function descends(a: Context, b: Context): boolean {
  if (a === b) return true;
  if (a.length < b.length) return false;
  let at = 0;
  for (const entry of b) {
    let own = a[at];
    while (own !== undefined && compareColumns(own, entry) < 0) own = a[++at];
    if (own === undefined || own.epoch !== entry.epoch || own.actor !== entry.actor) return false;
    if (own.counter < entry.counter) return false;
    at++;
  }
  return true;
}

export function equalContexts(a: Context, b: Context): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) {
    if (!equalDots(a[i] as Dot, b[i] as Dot)) return false;
  }
  return true;
}

/** The pointwise maximum. Returns `a` if it descends from `b`, or else `b` if that descends from `a`. */
export function mergeContexts(a: Context, b: Context): Context {
  if (descends(a, b)) return a;
  if (descends(b, a)) return b;
  const merged: Dot[] = [];
  let i = 0;
  let j = 0;
  while (i < a.length || j < b.length) {
    const left = a[i];
    const right = b[j];
    const order = orderOf(left, right);
    if (order < 0) merged.push(left as Dot);
    else if (order > 0) merged.push(right as Dot);
    else
      merged.push((left as Dot).counter >= (right as Dot).counter ? (left as Dot) : (right as Dot));
    if (order <= 0) i++;
    if (order >= 0) j++;
  }
  return merged;
}

/** An absent entry sorts last. */
function orderOf(left: Dot | undefined, right: Dot | undefined): number {
  if (left === undefined) return 1;
  if (right === undefined) return -1;
  return compareColumns(left, right);
}

/** Adds the dot. Returns `context` itself if it already covers the dot. */
export function withDot(context: Context, dot: Dot): Context {
  return covers(context, dot) ? context : mergeContexts(context, [dot]);
}

export function counterMaxOf(actor: ActorId): number {
  return actor === ATOMIC_ACTOR ? BALLOT_MAX : COUNTER_MAX;
}

/** For untrusted input. @throws FormatError unless entries are sorted, unique per column, and in range. */
export function validateContext(context: Context): void {
  for (let i = 0; i < context.length; i++) {
    const entry = context[i] as Dot;
    if (entry.actor.length !== 16)
      throw new FormatError(`Cannot accept context: invalid actor in entry ${i}`);
    const counterMax = counterMaxOf(entry.actor);
    if (!isWithin(entry.epoch, 0, EPOCH_MAX) || !isWithin(entry.counter, 1, counterMax)) {
      throw new FormatError(
        `Cannot accept context, number out of range: ${entry.epoch}/${entry.counter}`,
      );
    }
    if (i > 0 && compareColumns(context[i - 1] as Dot, entry) >= 0) {
      throw new FormatError(`Cannot accept context: entry ${i} is out of order`);
    }
  }
}

function isWithin(value: number, min: number, max: number): boolean {
  return Number.isInteger(value) && value >= min && value <= max;
}
