/** The ways in which an application calls the client. */

export interface Sizes {
  /** Of a round that is no burst. */
  readonly calls: number;
  readonly burst: number;
}

export interface Shape {
  readonly name: string;
  readonly op: "get" | "put";
  readonly calls: number;
  readonly callers: number;
}

/** Bursts come last, because their connections stay open. */
export function shapesOf({ calls, burst }: Sizes): Shape[] {
  return [
    { name: "one at a time", calls, callers: 1 },
    { name: "16 callers", calls, callers: 16 },
    { name: "in a burst", calls: burst, callers: burst },
  ].flatMap((shape) =>
    (["get", "put"] as const).map((op) => ({ ...shape, op, name: `${op}, ${shape.name}` })),
  );
}

/** One round, on the keys `key-0` and up. Each caller begins its next call when its last has ended. */
export async function runRound(
  { calls, callers }: Shape,
  call: (key: string) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  await Promise.all(
    Array.from({ length: callers }, async () => {
      while (next < calls) await call(`key-${next++}`);
    }),
  );
}
