/** Logs more than a pipe holds, says so on stdout, and ends at once: by an exit, or by a fail-stop. */
import { writeSync } from "node:fs";
import process from "node:process";
import { openStderrLog } from "../../../runtimes/system/stderr-logger.ts";
import { createSystemEnv } from "../../../runtimes/system/system-env.ts";

const { logger } = openStderrLog("warn", "json");
const env = await createSystemEnv(logger);
for (let index = 0; index < 400; index++)
  logger.audit?.("audit", { action: "key.put", index, key: "k".repeat(5_000) });
writeSync(1, "logged\n");
if (process.argv[2] === "fail-stop") env.failStop("a test asked for it");
process.exit(0);
