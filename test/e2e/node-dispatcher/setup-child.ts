/** Runs one setup: `setup-child.ts NAME GIVEN_AS_JSON`. */
import assert from "node:assert/strict";
import process from "node:process";
import { SETUPS } from "./setups.ts";

const [name = "", given = ""] = process.argv.slice(2);
const setup = SETUPS[name];
assert(setup, `There is no setup ${name}`);
await setup(JSON.parse(given));
// Proxies and idle connections are still open.
process.stdout.write("passed", () => process.exit(0));
