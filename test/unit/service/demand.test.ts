import { expect, test } from "bun:test";
import type { Permit } from "../../../src/core/access/permit.ts";
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import { WakefulClock } from "../../../src/env/wakeful-clock.ts";
import { Admission } from "../../../src/service/admission/admission.ts";
import type { Ticket } from "../../../src/service/admission/concurrency-limit.ts";
import { admissionDemandOf } from "../../../src/service/demand.ts";
import { createHttpWorld } from "../../support/http-world.ts";

test("an upload passes the queue of admission control, and counts once it is received", async () => {
  const admission = new Admission({
    clock: new WakefulClock((await createHttpWorld()).env.clock),
    requestTimeoutMs: 5_000,
    hasNamespace: () => true,
    distanceMs: () => 0,
    syncMs: () => 0,
    isBacklogged: () => true,
  });
  const permit = { id: null } as Permit;
  const put = { kind: "put", permit, namespace: "default", key: "k", client: {} } as const;
  const enter = (valueBytes: number, isItem = false) =>
    admission.enter(admissionDemandOf({ ...put, valueBytes }, isItem));
  expect(enter(LARGE_VALUE_BYTES)).toBeInstanceOf(Promise);
  expect(enter(LARGE_VALUE_BYTES + 1, true)).toBeInstanceOf(Promise);
  const upload = enter(LARGE_VALUE_BYTES + 1) as Ticket;
  expect(upload.isHeld).toBe(false);
  upload.received();
  expect(upload.isHeld).toBe(true);
  admission.clear();
});
