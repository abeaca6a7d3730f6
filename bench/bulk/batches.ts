/** Batch requests of 1,000 operations with 100-byte values, as JSON. */
export const BATCH_ITEMS = 1_000;
export const VALUE = "x".repeat(100);

/** Operations on the keys `key-FIRST` and up. */
export function batchBody(op: "put" | "get", first: number): string {
  const value = op === "put" ? { value: btoa(VALUE) } : {};
  const ops = Array.from({ length: BATCH_ITEMS }, (_, i) => ({
    op,
    key: `key-${first + i}`,
    ...value,
  }));
  return JSON.stringify({ ops });
}

/** Resolves with the number of items that failed. */
export async function sendBatch(port: number, body: string): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${port}/v1/batch/default`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body,
  });
  const { results = [] } = (await response.json()) as { results?: { status: number }[] };
  return BATCH_ITEMS - results.filter(({ status }) => status < 300).length;
}
