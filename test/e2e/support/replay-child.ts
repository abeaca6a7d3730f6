/** Prints the hash of each simulator run that its arguments name as PROFILE:SEED. */
import process from "node:process";
import { createSystemHasher } from "../../../runtimes/system/system-hasher.ts";
import type { Profile } from "../../simulation/profile.ts";
import { runSeed } from "../../simulation/run-seed.ts";

const hasher = await createSystemHasher();
for (const run of process.argv.slice(2)) {
  const [profile, seed] = run.split(":");
  const { hash, violations } = await runSeed(Number(seed), hasher, { profile: profile as Profile });
  if (violations.length > 0) throw new Error(`${run}: ${JSON.stringify(violations)}`);
  console.log(run, hash);
}
