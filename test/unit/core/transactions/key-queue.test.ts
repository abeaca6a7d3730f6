import { expect, test } from "bun:test";
import { KeyQueue, type Ticket } from "../../../../src/core/transactions/key-queue.ts";

function queueOf(sharersMax = 8) {
  const queue = new KeyQueue(sharersMax);
  const started: string[] = [];
  const join = (name: string, exclusive: string, shared: string | null = null): Ticket => {
    const ticket = {
      exclusive: [...exclusive],
      shared,
      reads: [],
      start: () => void started.push(name),
    };
    queue.join(ticket);
    return ticket;
  };
  const read = (name: string, keys: string): Ticket => {
    const start = () => void started.push(name);
    const ticket = { exclusive: [], shared: null, reads: [...keys], start };
    queue.join(ticket);
    return ticket;
  };
  return { queue, started, join, read };
}

test("a ticket waits for all its keys, and nobody overtakes it on any of them", () => {
  const { queue, started, join } = queueOf();
  const first = join("first", "a");
  const second = join("second", "ab");
  join("third", "b");
  join("unrelated", "c");
  expect(started).toEqual(["first", "unrelated"]);
  queue.leave(first);
  expect(started.slice(2)).toEqual(["second"]);
  queue.leave(second);
  expect(started.slice(3)).toEqual(["third"]);
});

test("a primary is shared up to a limit, but not past a ticket that needs it alone", () => {
  const { queue, started, join } = queueOf(2);
  const sharers = ["1", "2", "3"].map((name) => join(name, "", "a"));
  const alone = join("alone", "a");
  join("4", "", "a");
  expect(started).toEqual(["1", "2"]);
  for (const ticket of sharers) queue.leave(ticket);
  expect(started).toEqual(["1", "2", "3", "alone"]);
  queue.leave(alone);
  expect(started.at(-1)).toBe("4");
});

test("a ticket that leaves while it waits never starts, and lets those behind it go", () => {
  const { queue, started, join } = queueOf();
  const first = join("first", "a");
  const impatient = join("impatient", "ab");
  join("third", "b");
  queue.leave(impatient);
  queue.leave(impatient);
  queue.leave(first);
  expect(started).toEqual(["first", "third"]);
});

test.each([
  ["locks the key", "a", null],
  ["has it as its primary", "", "a"],
])("readers share a turn, but do not overtake a writer that %s", (_name, exclusive, shared) => {
  const { queue, started, join, read } = queueOf(2);
  const readers = ["1", "2", "3"].map((name) => read(name, "ab"));
  const writer = join("writer", exclusive, shared);
  read("4", "ab");
  read("5", "a");
  expect(started).toEqual(["1", "2", "3"]);
  for (const ticket of readers) queue.leave(ticket);
  expect(started.slice(3)).toEqual(["writer"]);
  queue.leave(writer);
  expect(started.slice(4)).toEqual(["4", "5"]);
});
