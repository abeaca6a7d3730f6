/**
 * One member's part of a budget that is for its whole machine. `cores` is absent on a single node. A member
 * gets `least` however many there are, so that the largest request still fits.
 */
export function memberShare(total: number, cores: number | undefined, least = 1): number {
  return Math.min(total, Math.max(least, Math.floor(total / (cores ?? 1))));
}
