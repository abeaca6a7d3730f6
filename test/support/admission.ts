import type { Clock } from "../../src/env/clock.ts";
import {
  Admission,
  type AdmissionOptions,
  type AdmissionSignals,
} from "../../src/service/admission/admission.ts";

/** Nearby peers, and a fast disk. */
export const NO_WAITS: AdmissionSignals = {
  distanceMs: () => 0,
  syncMs: () => 0,
  isBacklogged: () => false,
};

export function createAdmission(clock: Clock, options: Partial<AdmissionOptions> = {}): Admission {
  return new Admission({
    ...NO_WAITS,
    clock,
    requestTimeoutMs: 5000,
    hasNamespace: () => true,
    ...options,
  });
}
