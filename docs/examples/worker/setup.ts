/** Creates the Worker's namespaces. Run it before each deployment: it leaves existing ones unchanged. */
import process from "node:process";
import { createClient } from "gyre-client";

const gyre = createClient({
  endpoints: process.env["GYRE_URL"] ?? "http://127.0.0.1:7101",
  token: process.env["GYRE_TOKEN"],
});

await gyre.ensureNamespace("links");
await gyre.ensureNamespace("sessions");
await gyre.ensureNamespace("logins", { kind: "atomic" });
await gyre.ensureNamespace("clicks", { kind: "counters", windowSeconds: 86_400 });
