/** What `gyre restore` prints after it has restored a cluster backup. */

import { totalsOf } from "../../backup/cluster/backup-files.ts";
import { type Backup, describeGaps } from "../../backup/cluster/verify-backup.ts";
import type { Checked } from "../../backup/restore/restore-check.ts";
import type { Restored, RestoredTokens } from "../../backup/restore/restore-cluster.ts";
import { describeGrants } from "../../backup/restore/restore-grants.ts";
import { describeWithheld } from "../../backup/restore/restore-origins.ts";
import { machinesText, type Planned } from "../../backup/restore/restore-plan.ts";
import { describeTokens } from "../../backup/restore/restore-tokens.ts";
import { counted } from "../../core/base/counted.ts";
import { isSameRule, ruleText } from "../../core/layout/namespace-partition-key.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { humanBytes, printJson, table, terminalName } from "../../program/text/output.ts";
import { placementText } from "../../program/text/placement.ts";
import { clusterTransactionsNote } from "./transactions-note.ts";

export async function summarize(
  platform: Platform,
  backup: Backup,
  flags: { readonly json?: boolean | undefined; readonly namespace?: string | undefined },
  { planned, checked, kept, tokens, grants, target }: Restored,
): Promise<void> {
  const { notRestored, ...counts } = checked;
  const namespaces = planned.map(({ name, placement, partitionKey, transactions, source }) => {
    const { keys = 0, bytes = 0 } = notRestored.get(name) ?? {};
    return {
      name,
      placement,
      partitionKey,
      transactions,
      mayHoldPartialTransactions: source.namespace.transactions,
      keys: Math.max(0, source.keys - keys - (kept?.keys ?? 0)),
      bytes: Math.max(0, source.bytes - bytes - (kept?.bytes ?? 0)),
    };
  });
  const totals = totalsOf(namespaces);
  const ofTransactions = clusterTransactionsNote(backup.manifest, planned, notRestored);
  if (flags.json === true) {
    await platform.stderr.write(ofTransactions);
    const { gaps } = backup.manifest;
    return await printJson(platform, {
      ...totals,
      ...counts,
      ...(planned[0]?.onlyMissing && { kept: kept?.keys ?? 0 }),
      namespaces,
      tokens,
      ...(grants.length > 0 && { grants }),
      gaps,
    });
  }
  const rows = namespaces.map(({ name, placement, keys, bytes }) => [
    name,
    placementText(placement),
    String(keys),
    humanBytes(bytes),
  ]);
  const prefix = planned[0]?.prefix ?? "";
  const withPrefix = prefix && ` with the prefix ${terminalName(JSON.stringify(prefix))}`;
  let text = `Restored ${counted(totals.keys, "key")}${withPrefix}, ${humanBytes(totals.bytes)} of values\n`;
  text += table(["NAMESPACE", "COPIES", "KEYS", "VALUES"], rows);
  text += planned.map(describeConversion).join("") + planned.map(describeProtection).join("");
  if (kept !== undefined)
    text += `Kept as they are: ${counted(kept.keys, "key")} that had a value.\n`;
  text += describeChecked(checked) + describeGaps(backup.manifest) + ofTransactions;
  const machines = target.machineRegions.length;
  if (planned.some(({ placement }) => "n" in placement && placement.n > machines)) {
    text += `This cluster has ${machinesText(machines, target)}, so it keeps no more copies than that until others join.\n`;
  }
  text += grants.map(describeGrants).join("");
  if (tokens.length > 0) text += describeTokens(tokens, platform.clock.wallMs());
  else if (backup.tokens.length > 0 && flags.namespace === undefined) {
    text += `Not restored without --with-tokens: ${counted(backup.tokens.length, "access token")}. Who may use this cluster has not changed. To add them, run this again with --only-tokens.\n`;
  }
  await platform.stdout.write(text);
}

export async function summarizeTokens(
  platform: Platform,
  flags: { readonly json?: boolean | undefined },
  { tokens, withheld }: RestoredTokens,
): Promise<void> {
  const isWhole = withheld.tokens.length === 0;
  if (flags.json === true) await printJson(platform, { tokens, ...(!isWhole && { withheld }) });
  else if (tokens.length > 0) {
    await platform.stdout.write(
      `Restored ${counted(tokens.length, "access token")}\n${describeTokens(tokens, platform.clock.wallMs())}`,
    );
  } else if (isWhole)
    await platform.stdout.write("The backup has no access tokens. Nothing was changed.\n");
  await platform.stderr.write(describeWithheld(withheld));
}

function describeConversion({ name, partitionKey, source }: Planned): string {
  const was = source.namespace.partitionKey ?? null;
  const is = partitionKey ?? null;
  if (isSameRule(was, is)) return "";
  return `Converted to the partition key of ${name}: ${ruleText(is)} (in the backup: ${ruleText(was)}).\n`;
}

/** A drill is deleted afterwards, which its protection would refuse. */
function describeProtection({ name, source: { namespace }, keepsSettings }: Planned): string {
  if (keepsSettings || name === namespace.name || namespace["protected"] !== true) return "";
  return `${name} is protected, as ${namespace.name} was. It can be deleted only after \`gyre namespace set ${name} --protected false\`.\n`;
}

function describeChecked({ missing, changed, withSiblings, reloaded, expired }: Checked): string {
  const line = (count: number, text: (keys: string) => string): string =>
    count === 0 ? "" : `${text(counted(count, "key"))}\n`;
  return (
    line(expired, (keys) => `Of these, expired since the backup: ${keys}.`) +
    line(reloaded, (keys) => `Restored again: ${keys} that had gone since an earlier run.`) +
    line(
      withSiblings,
      (keys) => `Restored beside a value that a client wrote meanwhile: ${keys}.`,
    ) +
    line(
      changed,
      (keys) =>
        `NOT RESTORED: ${keys} that clients wrote meanwhile. To get the backup's values, restore their namespace under another name with --namespace and --into.`,
    ) +
    line(
      missing,
      (keys) =>
        `NOT RESTORED: ${keys} that the cluster no longer holds. To restore them, run the same command again.`,
    )
  );
}
