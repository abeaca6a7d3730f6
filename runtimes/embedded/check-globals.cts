/**
 * Refuses a test environment that imitates a browser too well for a node. Import it first: other modules use these
 * globals while they load, and would fail without saying why. It is CommonJS, because Jest runs the CommonJS
 * dependencies of a module before any ES module.
 */
const NEEDED = ["TextEncoder", "TextDecoder", "Request", "Response", "ReadableStream"];

function findFault(): string | null {
  const missing = NEEDED.filter((name) => !(name in globalThis));
  if (missing.length > 0) return `it has no ${missing.join(", ")}`;
  if (!("document" in globalThis)) return null;
  try {
    new Request("http://localhost", { signal: new AbortController().signal });
    return null;
  } catch {
    return "its Request does not accept its AbortSignal";
  }
}

const fault = findFault();
if (fault !== null) {
  throw new Error(
    `Cannot run a Gyre node in this environment: ${fault}. In a test, choose the environment "node" instead of jsdom: ` +
      "set testEnvironment in Jest, or test.environment in Vitest.",
  );
}
