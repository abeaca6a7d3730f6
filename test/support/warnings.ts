import { warned } from "../../src/client/contract/warnings.ts";

/** Like warningsOf, in a process that has yet to warn of anything. */
export function firstWarningsOf(body: () => unknown): Promise<string[]> {
  warned.clear();
  return warningsOf(async () => await body());
}

/** Fails if Gyre's own code passes the client an option that it does not know. */
export async function withoutClientWarnings<T>(body: () => Promise<T>): Promise<T> {
  const isOfClient = (line: string): boolean => line.startsWith("gyre: ");
  for (const line of warned) if (isOfClient(line)) warned.delete(line);
  const result = await body();
  const lines = [...warned].filter(isOfClient);
  if (lines.length > 0) throw new Error(lines.join("\n"));
  return result;
}

/** What `console.warn` was given while `body` ran. */
export async function warningsOf(body: () => Promise<unknown>): Promise<string[]> {
  const { warn } = console;
  const warnings: string[] = [];
  console.warn = (message: string) => void warnings.push(message);
  try {
    await body();
  } finally {
    console.warn = warn;
  }
  return warnings;
}
