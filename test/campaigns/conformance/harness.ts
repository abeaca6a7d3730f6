/** What every `*.check.ts` program uses: the cluster that main.ts has started for it, and the count of its checks. */
import process from "node:process";

const LOOPBACK_URL = /^https?:\/\/127\.0\.0\.1:\d+$/;
const CHECK_TIMEOUT_MS = 300_000;

export interface Cluster {
  /** The first node, which is always up. */
  readonly url: string;
  /** All three nodes, including one that is down. */
  readonly urls: readonly string[];
  readonly liveUrls: readonly string[];
  /** An admin token. Programs share the cluster, so each makes namespaces of its own. */
  readonly token: string;
}

let passed = 0;
let failed = 0;

export function cluster(): Cluster {
  const { GYRE_URLS = "", GYRE_DOWN_URL, GYRE_TOKEN: token = "" } = process.env;
  const urls = GYRE_URLS.split(",");
  if (token === "" || !urls.every((url) => LOOPBACK_URL.test(url))) {
    throw new Error(
      "Use `npm run campaign -- conformance`, or set GYRE_URLS (on 127.0.0.1) and GYRE_TOKEN",
    );
  }
  return { url: urls[0] ?? "", urls, liveUrls: urls.filter((url) => url !== GYRE_DOWN_URL), token };
}

/** Counts a failure if `body` throws or hangs. */
export async function check(claim: string, body: () => unknown): Promise<void> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(() => late.reject(new Error("It did not end")), CHECK_TIMEOUT_MS);
  try {
    await Promise.race([body(), late.promise]);
    passed++;
    console.log(`ok      ${claim}`);
  } catch (error) {
    countFailure(claim, error);
  } finally {
    clearTimeout(timer);
  }
}

/** Prints the last line and ends the process. */
export function finish(): void {
  process.stdout.write(`${passed} passed, ${failed} failed\n`, () => {
    process.exit(failed > 0 || passed === 0 ? 1 : 0);
  });
}

function countFailure(claim: string, error: unknown): void {
  failed++;
  const reason = error instanceof Error ? error.message : String(error);
  console.log(`FAILED  ${claim}\n${reason.trim().slice(0, 1_500).replaceAll(/^/gm, "        ")}`);
}

// An ordinary exit runs the handlers that end child processes and remove folders.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
process.on("unhandledRejection", (error) => countFailure("every rejection is handled", error));
