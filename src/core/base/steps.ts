/** A long computation that pauses after each short step. `inTurns` (env/worker.ts) runs it without blocking. */
export type Steps<Result = void> = Generator<void, Result, void>;

/** Placing this many partitions takes about 1 ms. */
const STEP_ITEMS = 256;

export function* eachInSteps<Item>(
  items: ArrayLike<Item>,
  act: (item: Item, index: number) => void,
): Steps {
  for (let index = 0; index < items.length; index++) {
    act(items[index] as Item, index);
    if ((index + 1) % STEP_ITEMS === 0) yield;
  }
}

export function* mapInSteps<Item, Result>(
  items: ArrayLike<Item>,
  map: (item: Item, index: number) => Result,
): Steps<Result[]> {
  const results: Result[] = [];
  yield* eachInSteps(items, (item, index) => results.push(map(item, index)));
  return results;
}

/** Runs all steps without a pause. */
export function atOnce<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Computes once for each immutable input. Concurrent callers advance the same computation. */
export function cachedSteps<Input extends object, Result>(
  compute: (input: Input) => Steps<Result>,
): (input: Input) => Steps<Result> {
  const running = new WeakMap<Input, Steps<Result>>();
  const results = new WeakMap<Input, Result>();
  return function* (input) {
    while (!results.has(input)) {
      const steps = running.get(input) ?? compute(input);
      // A generator that has thrown cannot be resumed.
      running.delete(input);
      const step = steps.next();
      if (step.done) results.set(input, step.value);
      else running.set(input, steps);
      yield;
    }
    return results.get(input) as Result;
  };
}
