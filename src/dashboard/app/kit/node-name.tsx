import { shortId } from "../model/format.ts";
import { assignSlots, colourOfSlot, type Slots } from "../model/node-colours.ts";
import { withStorage } from "./browser.ts";

const SLOTS_ITEM = "gyre-colours";
let slots: Slots =
  withStorage("localStorage", (storage) => JSON.parse(storage.getItem(SLOTS_ITEM) ?? "{}")) ?? {};

/** Gives the new members a colour, and remembers all for the next visit. */
export function colourNodes(ids: readonly string[]): void {
  if (ids.every((id) => slots[id] !== undefined)) return;
  slots = assignSlots(slots, ids);
  withStorage("localStorage", (storage) => storage.setItem(SLOTS_ITEM, JSON.stringify(slots)));
}

export const colourOf = (id: string): string => colourOfSlot(slots[id]);

export function NodeName({ id }: { readonly id: string }) {
  return (
    <span class="mono nowrap" title={id}>
      <span class="swatch" style={{ background: colourOf(id) }} />
      {shortId(id)}
    </span>
  );
}
