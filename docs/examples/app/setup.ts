/** Creates the namespaces. Run it before each deployment, with an admin token: it leaves existing ones unchanged. */
import process from "node:process";
import { createClient, type GyreClient } from "gyre-client";

export async function setUp(admin: GyreClient): Promise<void> {
  await admin.ensureNamespace("board", { kind: "atomic" });
  await admin.ensureNamespace("board-cache");
  await admin.ensureNamespace("board-flags");
  await admin.ensureNamespace("board-limits", { kind: "counters", windowSeconds: 60 });
  await admin.ensureNamespace("board-usage", { kind: "counters", windowSeconds: 86_400 });
}

if (import.meta.main) {
  const { GYRE_URL = "http://127.0.0.1:7101", GYRE_TOKEN } = process.env;
  await setUp(createClient({ endpoints: GYRE_URL, token: GYRE_TOKEN }));
}
