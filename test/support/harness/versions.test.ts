import { expect, test } from "bun:test";
import { COMMITS, commitOf } from "./versions.ts";

test.each(Object.entries(COMMITS))(
  "%s is named by a full hash, and found by a short one",
  (version, commit) => {
    expect(commit).toMatch(/^[\da-f]{40}$/);
    for (const name of [version, commit, commit.slice(0, 7)]) expect(commitOf(name)).toBe(commit);
  },
);

test.each(["", "6", "HEAD", "none", "0123456"])(
  "%j names no release, and is left as it is",
  (text) => {
    expect(commitOf(text)).toBe(text);
  },
);
