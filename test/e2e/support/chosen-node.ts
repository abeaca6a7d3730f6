/** Vitest's global setup: installs the Node that E2E_NODE names, before several workers need it at once. */
import { ensureNode } from "../../../scripts/ensure.mjs";
import { E2E_NODE } from "../../harness/supported-nodes.ts";

export async function setup(): Promise<void> {
  if (E2E_NODE !== undefined) await ensureNode(E2E_NODE);
}
