import { describe, expect, test } from "bun:test";
import { EVERYTHING, permitOf } from "../../../src/core/access/permit.ts";
import { AssertionError } from "../../../src/core/base/assert.ts";
import { Entry, type Running } from "../../../src/service/entry.ts";
import { adminOperation, type KeyOperation } from "../../../src/service/operation.ts";
import { invalid } from "../../../src/service/refusal.ts";
import { createAdmission } from "../../support/admission.ts";
import { createHttpWorld } from "../../support/http-world.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

const PUT: KeyOperation = {
  kind: "put",
  permit: EVERYTHING,
  namespace: "default",
  key: "k",
  client: {},
  valueBytes: 0,
};

function createEntry(): Entry {
  const meter = {
    enter: () => null,
    chargeBatch: () => null,
    chargeUpTo: () => 0,
    noteOverloaded: () => undefined,
  };
  return new Entry(createAdmission(new VirtualClock()), meter);
}

/** Work that holds a resource, and then does `rest`. */
function holding<T>(rest: () => T) {
  const resource = { closes: 0, close: () => void resource.closes++ };
  const work = (running: Running): T => {
    running.hold(resource);
    return rest();
  };
  return { resource, run: () => createEntry().run(PUT, null, work) };
}

describe("an operation", () => {
  test("without the right is refused before its work begins", () => {
    const operation = { ...PUT, permit: permitOf("id", []) };
    const outcome = createEntry().run(operation, null, () => "worked");
    expect(outcome).toMatchObject({ code: "forbidden" });
  });

  test("that does not wait has ended when it returns, refuses or fails", () => {
    const refusal = invalid("no");
    const returns = holding(() => 7);
    const refuses = holding((): unknown => {
      throw refusal;
    });
    const fails = holding(() => {
      throw new RangeError("a bug");
    });
    expect(returns.run()).toBe(7);
    expect(refuses.run()).toBe(refusal);
    expect(fails.run).toThrow(RangeError);
    expect([returns, refuses, fails].map(({ resource }) => resource.closes)).toEqual([1, 1, 1]);
  });

  test.each(["resolve", "reject"] as const)(
    "that waits ends on %s, before its caller goes on",
    async (settle) => {
      const pending = Promise.withResolvers<void>();
      const { resource, run } = holding(() => pending.promise);
      expect(run()).toBe(pending.promise);
      const closesThen = pending.promise.then(
        () => resource.closes,
        () => resource.closes,
      );
      await Promise.resolve();
      expect(resource.closes).toBe(0);
      pending[settle]();
      expect(await closesThen).toBe(1);
    },
  );

  test("cannot take steps after its end", async () => {
    const { service, store } = await createHttpWorld();
    const steps = await service.compound(
      adminOperation(EVERYTHING, "GET /", null),
      (given) => given,
    );
    expect(() => steps.get(EVERYTHING, PUT)).toThrow(AssertionError);
    expect(store.gets).toEqual([]);
  });
});
