/** The two ends of the range of Nodes that Gyre supports. All other tests run on the pinned one. */
import process from "node:process";
import { ensureNode, nodeProgram, STRIP_TYPES } from "../../scripts/ensure.mjs";

const AGES = ["oldest", "newest"] as const;
type Age = (typeof AGES)[number];

/** The Node on which the end-to-end tests start nodes and commands, if it is not the pinned one. */
export const E2E_NODE: Age | undefined = ageOf(process.env["E2E_NODE"]);

/** What that Node needs to load a TypeScript file other than its entry. */
export const TYPESCRIPT_FLAGS: readonly string[] = E2E_NODE === "oldest" ? STRIP_TYPES : [];

function ageOf(text: string | undefined): Age | undefined {
  const age = AGES.find((each) => each === text);
  if (age === undefined && text)
    throw new Error(`Cannot use E2E_NODE=${text}: choose from ${AGES.join(", ")}`);
  return age;
}

/** The command that runs the file `entry`. REQUIRES: that Node is installed. */
export function nodeCommand(age: Age, entry: string): readonly [string, ...string[]] {
  const flags = age === "oldest" && entry.endsWith(".ts") ? STRIP_TYPES : [];
  return [nodeProgram(age), ...flags, entry];
}

/**
 * Returns the paths of the oldest Node that `engines` allows and of the newest release. The first call installs them
 * (390 MB), so no test of `npm test` may call it. The oldest runs TypeScript only with `--experimental-strip-types`.
 */
export async function oldestAndNewestNode(): Promise<{ oldest: string; newest: string }> {
  const [oldest, newest] = await Promise.all([ensureNode("oldest"), ensureNode("newest")]);
  return { oldest, newest };
}
