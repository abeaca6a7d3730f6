/** Deletes a namespace, and tells the operator what that has done to its grants. */

import type { GyreClient } from "../../client/client.ts";
import { counted } from "../../core/base/counted.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { printJson } from "../../program/text/output.ts";

/** @param json the command's own fields with `--json`, or else null. */
export async function deleteAndReport(
  platform: Platform,
  client: GyreClient,
  name: string,
  json: object | null,
): Promise<void> {
  const { headers } = await client.send({
    method: "DELETE",
    target: `/v1/namespaces/${encodeURIComponent(name)}`,
    // A retry would report a missing namespace even if the first attempt deleted it.
    repeatable: false,
    accept: [204],
  });
  const endedGrants = Number(headers.get("gyre-ended-grants") ?? 0);
  if (json !== null)
    await printJson(platform, { ...json, ...(endedGrants > 0 && { endedGrants }) });
  else
    await platform.stderr.write(`deleted the namespace ${name}\n${endedNote(name, endedGrants)}`);
  const tokens = headers.get("gyre-tokens");
  if (tokens !== null) {
    await platform.stderr.write(
      `These access tokens would still be valid for a new namespace ${name}: ${tokens}. Revoke them with \`gyre token revoke ID\`\n`,
    );
  }
}

function endedNote(name: string, grants: number): string {
  if (grants === 0) return "";
  return `This has ended ${counted(grants, "grant")} of access tokens. Once ${name} is back, \`gyre token reinstate ${name}\` undoes that\n`;
}
