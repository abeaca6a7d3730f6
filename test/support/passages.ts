/** Records the operations that pass the service's entry, in any node of this process. */
import { Entry, type Running } from "../../src/service/entry.ts";
import type { Operation } from "../../src/service/operation.ts";

export interface Passage {
  readonly operation: Operation;
  /** Such as `get default k`, or `batch > get default k` for a part of a batch. */
  readonly text: string;
  /** How often the operation has ended. A refused one has no work, and counts as ended. */
  ends: number;
}

export async function passagesDuring(
  act: (soFar: readonly Passage[]) => unknown,
): Promise<Passage[]> {
  const passages: Passage[] = [];
  const { run, runTogether } = Entry.prototype;
  const note = (operation: Operation, parent: Running | null): Passage => {
    const passage = { operation, text: textOf(operation, parent), ends: 1 };
    passages.push(passage);
    return passage;
  };
  Entry.prototype.run = function <Op extends Operation, Result>(
    this: Entry,
    operation: Op,
    parent: Running | null,
    work: (running: Running<Op>) => Result,
  ) {
    const passage = note(operation, parent);
    return run.bind(this)(operation, parent, (running) => {
      countEnds(running, passage);
      return work(running);
    });
  };
  Entry.prototype.runTogether = function (this: Entry, operations, parent, work) {
    const noted = operations.map((operation) => note(operation, parent));
    return runTogether.bind(this)(operations, parent, (keys) => {
      for (const [at, running] of keys.entries()) countEnds(running, noted[at] as Passage);
      return work(keys);
    });
  };
  try {
    await act(passages);
  } finally {
    Entry.prototype.run = run;
    Entry.prototype.runTogether = runTogether;
  }
  return passages;
}

function countEnds(running: Running, passage: Passage): void {
  const end = running.end.bind(running);
  passage.ends = 0;
  running.end = (result) => {
    passage.ends++;
    end(result);
  };
}

function textOf(operation: Operation, parent: Running | null): string {
  const name = operation.kind === "admin" ? operation.action : operation.kind;
  const words = [name, operation.namespace, operation.key].filter((word) => word !== null);
  return (parent === null ? words : [parent.operation.kind, ">", ...words]).join(" ");
}
