import { badRequest } from "../message/problem.ts";

/** The q value that an Accept header gives to an exactly named media type; 0 if it is not named. */
export function quality(accept: string, type: string): number {
  for (const range of accept.split(",")) {
    const [name, ...parameters] = range.split(";").map((part) => part.trim().toLowerCase());
    if (name !== type) continue;
    const weight = parameters.find((parameter) => parameter.startsWith("q="));
    const value = weight === undefined ? 1 : Number(weight.slice(2));
    return Number.isFinite(value) ? value : 0;
  }
  return 0;
}

/**
 * The `max-bytes` parameter of an Accept header; the lowest, if several media ranges have one.
 * @throws HttpProblem 400
 */
export function acceptedBytesMax(accept: string | null): number | undefined {
  const limits = (accept ?? "").split(/[,;]/).flatMap((parameter) => {
    const [name = "", ...rest] = parameter.split("=");
    if (name.trim().toLowerCase() !== "max-bytes") return [];
    const given = rest.join("=").trim();
    const bytes = Number(/^("?)(\d+)\1$/.exec(given)?.[2]);
    if (bytes >= 1) return [bytes];
    throw badRequest(`Cannot read max-bytes=${given} in Accept: want a whole number from 1 on`);
  });
  return limits.length === 0 ? undefined : Math.min(...limits);
}
