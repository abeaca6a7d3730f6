import { expect, test } from "bun:test";
import { amountOf, bytesOf, UNITS } from "../../../../src/dashboard/app/model/quota.ts";

test.each([
  ["0.1", UNITS.GiB],
  ["2.37", UNITS.TiB],
  ["512", UNITS.MiB],
  ["1", UNITS.KiB],
  ["1000000", UNITS.B],
  ["107374183", UNITS.B],
])("a quota of %s times %d bytes reopens as it was typed", (text, unit) => {
  expect(amountOf(bytesOf({ text, unit }))).toEqual({ text, unit });
});
