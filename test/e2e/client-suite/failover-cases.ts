/**
 * Crosses each outage of the first endpoint with each call, through a shared client and through a new one for each call.
 * The cells of one outage run concurrently. Each has a broken endpoint of its own, and so meets the first failure there.
 */
import { createClient } from "../../../src/client/client.ts";
import { type Cases, type Context, check, errorOf, same } from "./context.ts";
import { CALLS, type Call, type Clients, OLD } from "./failover-calls.ts";
import { NAMESPACES, OUTAGES, type Outage } from "./protocol.ts";

/** The first call meets the outage, and the second must know of it. */
const ROUNDS = ["first", "second"] as const;
/** Long enough for a saturated machine. Some calls into a black hole take all of it. */
const TIMEOUT_MS = 20_000;

/** Of one outage on one runtime. */
export const CELLS = Object.keys(CALLS).length * 2;

/** Whether the call that meets the outage must not be repeated, because it may have been executed. */
function mayFail({ kind }: Call, outage: Outage, { traits, nodeUrl }: Context): boolean {
  if (kind === "repeatable" || outage === "521") return false;
  // A proxy reports a refused connection as 502, like a broken one.
  if (nodeUrl.startsWith("https:")) return true;
  return outage !== "a refused connection" || (kind === "counter" && traits.hidesRefusal);
}

/** An adapter may wrap the client's error. */
function isUnknownOutcome(error: unknown): boolean {
  const { maybeSent, indeterminate, cause } = Object(error);
  return maybeSent === true || indeterminate === true || (!!cause && isUnknownOutcome(cause));
}

function counterWindow(): number {
  return Math.floor(Date.now() / 1000 / NAMESPACES.counters.windowSeconds);
}

async function runCell(
  context: Context,
  outage: Outage,
  call: Call,
  isShared: boolean,
  prefix: string,
): Promise<void> {
  const { nodeUrl, store } = context;
  const broken = await context.relay({ node: 1, outage });
  const options = { ...call.options, endpoints: [broken.url, nodeUrl], timeoutMs: TIMEOUT_MS };
  const client = createClient(options);
  const clients: Clients = {
    gyre: () => (isShared ? client : createClient(options)),
    connection: () => (isShared ? { client } : options),
  };
  for (const round of ROUNDS) {
    const key = `${prefix}:${round}:`;
    if (call.needsValue) await store.write(key, OLD);
    const window = counterWindow();
    const error = await errorOf(call.run(clients, key));
    if (error !== undefined) {
      check(round === "first" && mayFail(call, outage, context), `the ${round} call works`, error);
      check(isUnknownOutcome(error), "the error says that the outcome is unknown", error);
    }
    if (call.result === undefined) continue;
    const { text } = await store.read(key, client.namespace);
    const isUntouched = error !== undefined && text === (call.needsValue ? OLD : "");
    const hasExpired = call.kind === "counter" && text === "" && counterWindow() !== window;
    if (!(isUntouched || hasExpired)) same(text, call.result);
  }
}

async function runCells(context: Context, outage: Outage): Promise<void> {
  const failures: string[] = [];
  const cells = Object.entries(CALLS).flatMap(([name, call], index) =>
    [true, false].map((isShared) =>
      runCell(context, outage, call, isShared, `${context.key}${index}-${isShared}`).catch(
        (error) =>
          failures.push(`${name}, with ${isShared ? "a shared client" : "new clients"}: ${error}`),
      ),
    ),
  );
  await Promise.all(cells);
  if (failures.length > 0) throw new Error(failures.join("\n"));
}

const nameOf = (outage: Outage): string => `every call fails over from ${outage}`;

/** It mostly waits for timeouts, so the runtimes overlap their runs of it. */
export const BLACK_HOLE_CASE = nameOf("a black hole");

export const FAILOVER_CASES: Cases = Object.fromEntries(
  OUTAGES.map((outage) => [nameOf(outage), (context: Context) => runCells(context, outage)]),
);
