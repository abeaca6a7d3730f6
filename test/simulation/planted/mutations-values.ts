/** Bugs to plant in the code that keeps large-value files consistent with their rows. */
import type { Mutation } from "./mutation.ts";

export const VALUE_MUTATIONS: readonly Mutation[] = [
  {
    name: "a row is committed before its large value is synced",
    file: "src/storage/values/piece-writer.ts",
    find: "await this.#alone(() => file.end(),",
    replace: "void this.#alone(() => file.end(),",
    seed: 2,
  },
  {
    name: "the sweep of large values ignores hints",
    file: "src/storage/value-keeper.ts",
    find: "return namesInAll([own, ...parts.sideRowsOf(key)]);",
    replace: "return namesInAll([own]);",
    seed: 2,
  },
  {
    name: "a record is merged although it expired while its large value was fetched",
    file: "src/replication/peer-service.ts",
    find: "withOwnValues(this.#r, { key, record, diesMs }, priority, (own) =>",
    replace: "withOwnValues(this.#r, { key, record, diesMs: diesMs + 60_000 }, priority, (own) =>",
    seed: 4,
  },
  {
    name: "files of large values outlive their rows",
    file: "src/storage/value-keeper.ts",
    find: "for (const name of names) this.sweeper.suspect(name, key);",
    replace: "if (names.length > 100) this.sweeper.suspectAll();",
    seed: 2,
  },
  {
    name: "a pushed large value that no record claims is kept",
    file: "src/replication/values/incoming-value.ts",
    find: "({ release }) => release(),",
    replace: "() => undefined,",
    seed: 2,
  },
  {
    name: "the pushed pieces of a large value are written as they arrive, and not checked",
    file: "src/replication/values/incoming-value.ts",
    find: "const isKnown = number <",
    replace: "number = Math.min(number, this.#next + this.#slots.size); const isKnown = number <",
    also: [
      {
        file: "src/replication/values/own-values.ts",
        find: "if (taken.valueBytes === valueBytes && hi === valueHash.hi && lo === valueHash.lo) return taken;",
        replace: "if (hi !== undefined) return taken;",
      },
    ],
    seed: 2,
  },
];
