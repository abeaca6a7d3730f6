/** Parses the syntax of options. The service checks their values and supplies defaults. Errors are Refusals. */
import { COPIES_MAX } from "../../core/base/limits.ts";
import type { ConsistencyLevel } from "../../core/layout/consistency.ts";
import { CONFLICT_POLICIES, type ConflictPolicy } from "../../core/records/conflict.ts";
import type { Expiry, Options } from "../../service/inputs.ts";
import { invalid } from "../../service/refusal.ts";
import { CONSISTENCIES } from "../../service/targets.ts";
import type { Query } from "./target.ts";

function isConsistencyLevel(text: string): text is ConsistencyLevel {
  return Object.hasOwn(CONSISTENCIES, text);
}

function isConflictPolicy(text: string): text is ConflictPolicy {
  return CONFLICT_POLICIES.includes(text as ConflictPolicy);
}

export class QueryOptions implements Options {
  readonly #query: Query;
  readonly #countName: "r" | "w";

  constructor(query: Query, countName: "r" | "w") {
    this.#query = query;
    this.#countName = countName;
  }

  get consistency(): ConsistencyLevel | number | null {
    const name = this.#countName;
    const count = this.#query.get(name);
    if (count === undefined) return parseLevel(this.#query);
    if (this.#query.has("consistency")) {
      throw invalid(`consistency= and ${name}= are both given: want one of them`);
    }
    if (/^[1-9]\d?$/.test(count)) return Number(count);
    throw invalid(`Cannot read ${name}=${count}: want a whole number from 1 to ${COPIES_MAX}`);
  }

  get sloppy(): boolean | null {
    return parseBoolean(this.#query, "sloppy");
  }

  get conflict(): ConflictPolicy | null {
    return parseConflict(this.#query);
  }

  get staleSeconds(): number | null {
    const text = this.#query.get("stale");
    if (text === undefined) return null;
    if (SECONDS.test(text)) return Number(text);
    throw invalid(`Cannot read stale=${text}: want seconds, such as 5 or 0.5`);
  }
}

export function parseLevel(query: Query): ConsistencyLevel | null {
  const level = query.get("consistency") ?? null;
  if (level === null || isConsistencyLevel(level)) return level;
  const names = Object.keys(CONSISTENCIES).join(", ");
  throw invalid(`Cannot read consistency=${level}: want one of ${names}`);
}

export function parseBoolean(query: Query, name: string): boolean | null {
  const text = query.get(name);
  if (text === undefined) return null;
  if (text === "true" || text === "false") return text === "true";
  throw invalid(`Cannot read ${name}=${text}: want true or false`);
}

export function parseConflict(query: Query): ConflictPolicy | null {
  const text = query.get("conflict") ?? null;
  if (text === null || isConflictPolicy(text)) return text;
  throw invalid(`Cannot read conflict=${text}: want majority, latest or siblings`);
}

/** Enough decimals for the fractions that programs print: 100/3 has 15, 0.1/3 has 17. */
const SECONDS = /^\d{1,12}(?:\.\d{1,20})?$/;

export function parseExpiry(ttl: string | undefined, expires: string | undefined): Expiry | null {
  if (ttl === undefined) {
    if (expires === undefined) return null;
    if (SECONDS.test(expires)) return { unixSeconds: Number(expires) };
    throw invalid(`Cannot read expires=${expires}: want unix seconds, such as 1893456000`);
  }
  if (expires !== undefined) throw invalid("ttl and expires are both given: want one of them");
  if (SECONDS.test(ttl)) return { ttlSeconds: Number(ttl) };
  throw invalid(`Cannot read ttl=${ttl}: want seconds, such as 60 or 0.5, or 0 for never`);
}

/** Null when absent. @throws Refusal */
export function parseSeconds(name: string, text: string | undefined): number | null {
  if (text === undefined) return null;
  if (SECONDS.test(text)) return Number(text);
  throw invalid(`Cannot read ${name}=${text}: want seconds, such as 60 or 0.5`);
}

const INTEGER = /^(?:0|-?[1-9]\d*)$/;

/** Decimal, without a plus sign, leading zeros, a fraction or an exponent. Null when absent. */
export function parseInteger(name: string, text: string | null | undefined): number | null {
  if (text === null || text === undefined) return null;
  const value = Number(text);
  if (INTEGER.test(text) && Number.isSafeInteger(value)) return value;
  throw invalid(
    `Cannot read "${text.slice(0, 40)}" as ${name}: want a whole decimal number of at most 2^53-1`,
  );
}
