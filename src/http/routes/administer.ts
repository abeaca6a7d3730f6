/** Runs an administrative request of any protocol as one operation of the service, and writes its audit event. */
import type { Permit } from "../../core/access/permit.ts";
import type { Attempt, AuditOutcome } from "../../service/audit.ts";
import { adminOperation } from "../../service/operation.ts";
import { refusalOf } from "../../service/refusal.ts";
import type { Service, Steps } from "../../service/service.ts";
import { type HttpRequest, remoteOf } from "../message/http-request.ts";
import { HttpProblem, problemOf, unavailable } from "../message/problem.ts";

/** What a handler adds to the audit event of its request, as soon as it knows it. */
export interface AuditNote {
  action: string;
  target: string | null;
  /** The fields that the request sets. Never a secret or a stored value. */
  changes?: object;
  /** Their values before. */
  before?: object;
  /** Names the act that the request is one of many for. Only its start, and its failures, are logged. */
  series?: { readonly name: string; readonly isFirst: boolean };
}

export interface AdminSteps extends Steps {
  readonly note: AuditNote;
}

export interface Administration {
  /** The method and the path, with placeholders. */
  readonly route: string;
  readonly namespace: string | null;
  /** The action in the audit log; null for none. By default a GET has none, and any other method its route. */
  readonly audit: string | null | undefined;
}

/** Longer than any valid name. */
const TARGET_CHARACTERS_MAX = 128;

/** For the audit event of a refused token. `target` is what the path names. */
export function attemptOf(
  { route, audit }: Omit<Administration, "namespace">,
  target: string | null,
): Attempt {
  return { attempted: audit ?? route, target: target?.slice(0, TARGET_CHARACTERS_MAX) ?? null };
}

/** @throws what `work` throws. */
export async function administer(
  service: Service,
  req: HttpRequest,
  permit: Permit,
  { route, namespace, audit = route.startsWith("GET ") ? null : route }: Administration,
  work: (steps: AdminSteps) => Response | Promise<Response>,
): Promise<Response> {
  const note: AuditNote = {
    action: audit ?? "",
    target: namespace?.slice(0, TARGET_CHARACTERS_MAX) ?? null,
  };
  // Now, because the client may have left by the end.
  const remote = audit === null ? null : remoteOf(req);
  const record = (status: number, code?: string, isRefusal = status < 500): void => {
    const { action, target, changes, before, series } = note;
    const outcome = outcomeOf(status, isRefusal);
    if (audit === null) return;
    if (outcome === "ok" && series !== undefined) {
      const continues = service.audit.continues(`${action} ${permit.id} ${series.name}`);
      if (continues && !series.isFirst) return;
    }
    service.audit.record({
      action,
      target,
      tokenId: permit.id,
      requestId: req.requestId,
      outcome,
      status,
      code,
      ...remote,
      changes,
      before,
    });
  };
  try {
    const operation = adminOperation(permit, route, namespace);
    const response = await service.compound(operation, (steps) => work({ ...steps, note }));
    // A list of tokens waits too, since it may show a revocation.
    const waits = !route.startsWith("GET ") || route.startsWith("GET /v1/tokens");
    if (waits && (await service.whenDurable()) === false) throw unsynced(route);
    if (!route.startsWith("GET ")) await service.machine?.layout.whenShared();
    record(response.status);
    return response;
  } catch (error) {
    const known = error instanceof HttpProblem ? error : refusalOf(error);
    const problem = known === null ? null : problemOf(known);
    const { status, code } = problem ?? { status: 500, code: "internal" };
    record(status, code, status < 500 || problem?.extra["indeterminate"] === false);
    throw error;
  }
}

function unsynced(route: string): HttpProblem {
  const detail = "This node's disk has not finished syncing. Check the disk, or ask another node";
  return route.startsWith("GET ")
    ? unavailable(detail)
    : unavailable(`The change may or may not last. ${detail}`, { indeterminate: true });
}

function outcomeOf(status: number, isRefusal: boolean): AuditOutcome {
  if (status < 400) return "ok";
  return isRefusal ? "refused" : "unknown";
}
