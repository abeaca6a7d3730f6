/** Colours of nodes. A hash alone would give two of six nodes nearly the same hue most of the time. */

/** From green to purple: red and orange mean trouble. */
const HUES = [260, 130, 155, 320, 305, 205, 215, 265] as const;
/** Neighbouring hues differ in lightness too. Each round through the hues shifts this by one. */
const LIGHTNESS = [0.57, 0.76] as const;

export type Slots = Readonly<Record<string, number>>;

/** Known nodes keep their slots. A new one takes the slot that its id suggests, or the next free one. */
export function assignSlots(known: Slots, ids: readonly string[]): Slots {
  const slots = Object.fromEntries(Object.entries(known).filter(([id]) => ids.includes(id)));
  const taken = new Set(Object.values(slots));
  for (const id of ids.toSorted()) {
    const first = Number.parseInt(id.slice(0, 8), 16) || 0;
    for (let step = 0; slots[id] === undefined; step++) {
      const slot = step - (step % HUES.length) + ((first + step) % HUES.length);
      if (!taken.has(slot)) slots[id] = slot;
      taken.add(slot);
    }
  }
  return slots;
}

export function colourOfSlot(slot: number | undefined): string {
  if (slot === undefined) return "gray";
  const round = Math.floor(slot / HUES.length);
  const hue = (HUES[slot % HUES.length] ?? 0) + 2 * (round % 8);
  const chroma = round % 2 === 0 ? 0.14 : 0.07;
  return `oklch(${LIGHTNESS[(slot + round) % LIGHTNESS.length]} ${chroma} ${hue})`;
}
