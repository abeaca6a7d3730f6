import { expect, test } from "bun:test";
import {
  decodeMachine,
  encodeMachine,
  memberDirectories,
  refuseCopiedBackup,
} from "../../../src/offline/machine-directory.ts";

test("machine.json has the documented format", () => {
  const text = '{"version":1,"label":"m-5f0c9a1e","cores":4,"all":4,"leaving":[4,5]}\n';
  const record = { label: "m-5f0c9a1e", cores: 4, all: 4, leaving: [4, 5] };
  expect([encodeMachine(record), decodeMachine("f", text)]).toEqual([text, record]);
});

test.each([
  "",
  '{"version":2,"label":"a","cores":1}',
  '{"version":1,"label":"a","cores":1,"leaving":[0]}',
])("the machine.json %j is refused", (text) => {
  expect(() => decodeMachine("/d/machine.json", text)).toThrow("Cannot parse /d/machine.json");
});

test("only numbered directories that hold a node are members", () => {
  const names = ["0", "01", "1", "10", "2", "3", "3.removed", "64"];
  const files = { list: () => names, exists: (path: string) => !path.includes("/2/") };
  expect(memberDirectories(files, "/d").map(({ path }) => path)).toEqual([
    "/d",
    "/d/members/1",
    "/d/members/3",
    "/d/members/10",
  ]);
});

const startOn = (names: readonly string[]) => () =>
  refuseCopiedBackup({ exists: (path) => names.includes(path.slice("/d/".length)) }, "/d");

test.each([
  ["a node's", ["manifest.json", "gyre.db"], "gyre restore BACKUP --data /d"],
  ["a machine's", ["manifest.json", "members/0/gyre.db"], "gyre restore BACKUP --data /d"],
  ["an unfinished one of a machine", ["members/0/gyre.db"], "gyre restore BACKUP --data /d"],
  ["one over a started machine", ["identity.json", "members/0/gyre.db"], "move /d/members/0"],
  ["a cluster's", ["cluster.json", "records"], "gyre restore /d --url"],
  ["an unfinished one of a cluster", ["unfinished.json", "records"], "gyre restore /d --url"],
  ["a repository", ["repository.json", "points"], "gyre restore /d --url"],
])("a copied backup is refused with the right command: %s", (_, names, remedy) => {
  expect(startOn(names)).toThrow(remedy);
});

test("files that only resemble a backup, or lie beside a node, stop no start", () => {
  expect(startOn(["manifest.json", "cluster.json", "points"])).not.toThrow();
  expect(startOn(["identity.json", "gyre.db", "manifest.json"])).not.toThrow();
  expect(startOn(["identity.json", "cluster.json", "records"])).not.toThrow();
});
