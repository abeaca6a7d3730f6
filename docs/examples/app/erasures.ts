/** Erasing a large tenant takes longer than a request may, so it is a job. */
import type { GyreClient } from "gyre-client";
import { createQueue, drain, type Queue } from "./jobs.ts";
import { eraseTenant } from "./tenants.ts";

export function erasures(gyre: GyreClient): Queue<string> {
  return createQueue(gyre, { prefix: "erasures:", leaseSeconds: 300 });
}

export function runJobs(gyre: GyreClient): Promise<void> {
  return drain(erasures(gyre), (tenantId) => eraseTenant(gyre, tenantId));
}
