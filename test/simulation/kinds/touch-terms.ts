/** Gives some operations `ifTtlBelow`, `ignoreTouches` and `keepTtl`. */
import type { PartRequest } from "../../support/serializability.ts";
import { holdsClusterVersion, type World } from "../world.ts";

/** Above every lifetime, however wrong a clock is. So the checker knows which touches write. */
const THRESHOLD_SECONDS = 1e9;

/**
 * Two operations in three get them, by their numbers, where the cluster version allows it from the start.
 * @param isPart it is in a transaction, where every kind of operation can ignore touches.
 */
export function withTouchTerms<Request extends PartRequest>(
  world: World,
  id: number,
  request: Request,
  isPart = false,
): Request {
  const given: PartRequest = request;
  if (id % 3 === 0 || given.op === "get" || holdsClusterVersion(world.options, 1)) return request;
  const { op, condition } = given;
  const ignores = typeof condition === "object" && (isPart || op === "put" || op === "delete");
  return {
    ...request,
    ...(op === "touch" && { hasThreshold: true }),
    ...(op === "put" && id % 3 === 1 && { keepsTtl: true }),
    ...(ignores && { condition: { ...condition, ignoresTouches: true } }),
  };
}

/** As options of a query, or fields of an operation. */
export function touchFieldsOf(request: PartRequest): Record<string, number | true> {
  const condition = request.op === "get" ? undefined : request.condition;
  return {
    ...(request.op === "touch" && request.hasThreshold && { ifTtlBelow: THRESHOLD_SECONDS }),
    ...(request.op === "put" && request.keepsTtl && { keepTtl: true }),
    ...(typeof condition === "object" && condition.ignoresTouches && { ignoreTouches: true }),
  };
}
