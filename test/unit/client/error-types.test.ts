/** How errors narrow. The compiler checks most of this file. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import {
  type GyreConnectionError,
  GyreError,
  type PreconditionReason,
} from "../../../src/client/client.ts";
import type { KnownFacts } from "../../../src/client/contract/error-facts.ts";
import type { ProblemCode } from "../../../src/http/message/problem.ts";
import { typed } from "../../support/typed.ts";

const HEAD = { status: 412, headers: new Headers(), endpoint: "http://a" };

function factOf(error: unknown): unknown {
  if (!(error instanceof GyreError)) return undefined;
  typed<number | undefined>()(error.horizonMs);
  if (error.reason === "out_of_range") return typed<number>()(error.value);
  switch (error.code) {
    case "precondition_failed":
      return typed<Exclude<PreconditionReason, "out_of_range">>()(error.reason);
    case "receipt_dropped":
      return typed<number>()(error.horizonMs);
    case "too_many_siblings":
      return typed<number>()(error.siblings);
    default:
      return error.code === "not_found" ? typed<undefined>()(error.value) : error.code;
  }
}

test("the code and the reason of an error narrow its fields", () => {
  const facts = [
    { code: "precondition_failed", reason: "out_of_range", value: 0 },
    { code: "precondition_failed", reason: "exists" },
    { code: "receipt_dropped", horizonMs: 7 },
    { code: "too_many_siblings", siblings: 64 },
    { code: "not_found" },
  ].map((problem) => factOf(new GyreError(HEAD, problem)));
  expect(facts).toEqual([0, "exists", 7, 64, undefined]);
  typed<never>()(undefined as Exclude<ProblemCode, KnownFacts["code"]>);
});

test("every documented code is in the type", () => {
  const types = readFileSync("src/client/contract/error-facts.ts", "utf8");
  const rows = readFileSync("docs/reference/api.md", "utf8").match(/^\| [45]\d\d \| `[^|]+/gm);
  const codes = rows?.join().match(/(?<=`)\w+(?=`)/g) ?? [];
  expect(codes.length).toBeGreaterThan(40);
  expect(codes.filter((code) => !types.includes(`"${code}"`))).toEqual([]);
});

class Tagged extends GyreError {
  readonly tag = "mine";
}

/** As a program that does not narrow by code may be written. */
function released(error: unknown, either: GyreError | GyreConnectionError): unknown[] {
  const seen: unknown[] = [either instanceof GyreError ? either.status : either.maybeSent];
  if (error instanceof Tagged) seen.push(error.tag);
  if (error instanceof GyreError) {
    const plain: GyreError = error;
    let { code } = error;
    if (error.code === "http_502") code = "unavailable";
    // A comparison with a misspelled code compiles only if the type admits that code.
    typed<never>()(undefined as Extract<"quota_exceded", typeof error.code | typeof plain.code>);
    seen.push(code.toUpperCase(), plain.problem["reason"]);
  }
  return seen;
}

test("programs may compare only codes that exist, and may read the problem, and extend the class", () => {
  const error = new Tagged(HEAD, { code: "http_502", detail: "no", reason: "why" });
  expect(released(error, error)).toEqual([412, "mine", "UNAVAILABLE", "why"]);
});
