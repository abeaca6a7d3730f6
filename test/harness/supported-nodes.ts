import { ensureNode } from "../../scripts/ensure.mjs";

/**
 * Returns the paths of the oldest Node that `engines` allows and of the newest release. The first call installs them
 * (390 MB), so no test of `npm test` may call it. The oldest runs TypeScript only with `--experimental-strip-types`.
 */
export async function oldestAndNewestNode(): Promise<{ oldest: string; newest: string }> {
  const [oldest, newest] = await Promise.all([ensureNode("oldest"), ensureNode("newest")]);
  return { oldest, newest };
}
