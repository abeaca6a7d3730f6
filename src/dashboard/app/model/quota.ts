/** A quota as the user types it: a number and a unit. */

export const UNITS = { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 } as const;

/** Enough to write any safe integer. */
const DIGITS_MAX = 16;

export interface Amount {
  readonly text: string;
  /** In bytes. */
  readonly unit: number;
}

export const bytesOf = ({ text, unit }: Amount): number => Math.round(Number(text) * unit);

/** The shortest amount that gives exactly these bytes again. Of two as short, the one in the smaller unit. */
export function amountOf(bytes: number | null): Amount {
  if (bytes === null) return { text: "", unit: UNITS.MiB };
  let shortest: Amount = { text: String(bytes), unit: UNITS.B };
  for (const unit of Object.values(UNITS)) {
    for (let digits = 1; digits <= DIGITS_MAX; digits++) {
      const amount = { text: String(Number((bytes / unit).toPrecision(digits))), unit };
      const isShorter = amount.text.length < shortest.text.length && !amount.text.includes("e");
      if (isShorter && bytesOf(amount) === bytes) shortest = amount;
    }
  }
  return shortest;
}
