/** Values that a call must pass on untouched, among them each error that some part of the client acts on. */
import { GyreConnectionError, ownError } from "../../src/client/contract/errors.ts";

export interface Foreign {
  readonly name: string;
  readonly value: unknown;
  /** What has been done to the value since it was made. */
  traces(): readonly string[];
}

const ELSEWHERE = "http://elsewhere:1";

function refusal(status: number, code: string, more: object = {}): Error {
  return ownError(status, ELSEWHERE, { type: `/docs#${code}`, code, detail: 'No "x"', ...more });
}

const lost = (): Error =>
  new GyreConnectionError(ELSEWHERE, { cause: new DOMException("late", "TimeoutError") });

const VALUES: Readonly<Record<string, () => unknown>> = {
  null: () => null,
  "a string": () => "enough",
  "a plain object": () => ({ status: 404, code: "namespace_not_found", wrongAddress: true }),
  "a lost response": lost,
  "a frozen lost response": () => Object.freeze(lost()),
  "a failed condition": () => refusal(412, "precondition_failed", { index: 0, reason: "changed" }),
  "a full counter": () =>
    refusal(412, "precondition_failed", { reason: "out_of_range", value: 99 }),
  "a missing namespace": () => refusal(404, "namespace_not_found"),
  "a dropped receipt": () => refusal(409, "receipt_dropped", { horizonMs: 1 }),
  "an invalid request": () => refusal(400, "invalid_cursor", { detail: 'No option "values"' }),
  "a frozen outage": () => Object.freeze(refusal(503, "quorum_not_reached", { contended: true })),
};

function stateOf(value: unknown): string {
  return JSON.stringify(Object.getOwnPropertyDescriptors(Object(value)));
}

/** Deno's own streams and bodies test the class of each error that they pass on. `stack` is that of a trap. */
function isCalledByDeno(stack = ""): boolean {
  const [_message, _trap, builtIn, caller] = stack.split("\n");
  return /isPrototypeOf \(<anonymous>\)/.test(builtIn ?? "") && /\bext:deno_/.test(caller ?? "");
}

/** Nobody can act on an error without looking at it, so this one also stands for those that the list lacks. */
function observed(): Foreign {
  const traces: string[] = [];
  const traps = ["get", "set", "has", "getPrototypeOf", "defineProperty"] as const;
  const handler = traps.map((trap) => [
    trap,
    (...args: unknown[]): unknown => {
      if (!isCalledByDeno(new Error().stack)) traces.push(`${trap} ${String(args[1] ?? "")}`);
      return Reflect.apply(Reflect[trap], undefined, args);
    },
  ]);
  const value = new Proxy(lost(), Object.fromEntries(handler));
  return { name: "an observed error", value, traces: () => traces };
}

/** New ones each time. */
export function foreignErrors(): Foreign[] {
  const listed = Object.entries(VALUES).map(([name, make]): Foreign => {
    const value = make();
    const before = stateOf(value);
    return { name, value, traces: () => (stateOf(value) === before ? [] : ["changed"]) };
  });
  return [observed(), ...listed];
}

/** Empty if the promise rejects with the value as it was. */
export async function faultsOf(promise: Promise<unknown>, foreign: Foreign): Promise<string[]> {
  const faults = await promise.then(
    () => ["resolved"],
    (error: unknown) => (Object.is(error, foreign.value) ? [] : [`rejected with ${String(error)}`]),
  );
  return [...faults, ...foreign.traces()].map((fault) => `${foreign.name}: ${fault}`);
}
