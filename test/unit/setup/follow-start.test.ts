/** What `gyre setup` says about a node that the cluster has not admitted yet. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import {
  ADMISSION_DUE,
  AWAITS_ORDER,
  NOT_ADMITTED,
  NOT_IN_LAYOUT,
} from "../../../src/core/text/admission-text.ts";
import { createFakeHost } from "../../support/cli-machine.ts";

const TOKEN = readFileSync(
  new URL("../../fixtures/golden/join-token.txt", import.meta.url),
  "utf8",
);
const PROMISE = "admits it within";
const REPLACE = "gyre cluster replace 0a0a0a0a 1b1b1b1b";
const CASES: [string, (string | null)[], number, string][] = [
  ["nothing blocks it", [ADMISSION_DUE], 0, PROMISE],
  ["no member has checked", [], 3, NOT_IN_LAYOUT],
  ["it has a member's address", [NOT_ADMITTED + REPLACE], 1, REPLACE],
  ["an obstacle passes", [`${NOT_ADMITTED}TLS timed out`, null], 0, "The node is ready"],
  ["it waits for a plan", [NOT_ADMITTED + AWAITS_ORDER], 0, "gyre cluster plan"],
  ["it is refused", ["http://10.0.0.1:7071 refuses this node: upgrade it"], 1, "upgrade it"],
];

describe.each([
  ["a founder", "10.0.0.2"],
  ["a later machine", "10.0.0.4"],
])("%s", (_, address) => {
  test.each(CASES)("is told the truth if %s", async (_, reasons, code, text) => {
    const host = createFakeHost(address);
    host.write("token", TOKEN);
    host.reasons = [NOT_IN_LAYOUT, ...reasons];
    expect(await host.setup("--join-token", "token", "--address", address)).toBe(code);
    expect(host.platform.errText()).toContain(text);
    expect(host.platform.errText().includes(PROMISE)).toBe(text === PROMISE);
  });
});
