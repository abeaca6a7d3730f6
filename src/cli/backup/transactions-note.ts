/** A backup is not one instant, so it can hold part of a transaction. These notes say which ones may be affected. */
import type { Manifest } from "../../backup/cluster/backup-files.ts";
import { endOf } from "../../backup/points/choose-point.ts";
import type { Planned } from "../../backup/restore/restore-plan.ts";
import type { RestoreRequest } from "../../offline/data-tools.ts";
import { isoTime } from "../../program/text/output.ts";

const ADVICE = "Check keys that must agree, such as records and their indexes.";

/**
 * For a cluster backup. Empty if none of the restored namespaces had transactions.
 *
 * @param notRestored has the namespaces of which some keys were not restored.
 */
export function clusterTransactionsNote(
  manifest: Manifest,
  planned: readonly Planned[],
  notRestored: ReadonlyMap<string, unknown>,
): string {
  const concerned = planned.filter(({ source }) => source.namespace.transactions === true);
  if (concerned.length === 0) return "";
  const names = concerned.map(({ name }) => name).join(", ");
  const lacksKeys = concerned.some(
    ({ name, prefix, onlyMissing }) => prefix !== "" || onlyMissing || notRestored.has(name),
  );
  const affected =
    lacksKeys || manifest.gaps.length > 0
      ? "Not all keys were restored, so any transaction may be incomplete."
      : `A backup is not one instant: a transaction that ran between ${isoTime(manifest.startedAtMs)} and ${isoTime(endOf(manifest))} ` +
        "may be incomplete. Those that were acknowledged earlier are whole.";
  return `Warning: ${names} may hold part of a transaction. ${affected} ${ADVICE}\n`;
}

/** For the backup of a node or a machine. `names` are its namespaces with transactions. */
export function nodeTransactionsNote(
  names: readonly string[] | undefined,
  { wholeCluster, newCluster }: RestoreRequest,
): string {
  if (names === undefined) return "";
  const mayHold = `${names.join(", ")} may hold part of a transaction`;
  if (wholeCluster) {
    return (
      `Warning: ${mayHold}. The nodes' backups are not one instant: a transaction that had not been acknowledged ` +
      `when the first of them began may be incomplete. ${ADVICE}\n`
    );
  }
  if (newCluster !== undefined) {
    return `Warning: ${mayHold}. One node of several may lack any write, so any transaction may be incomplete. ${ADVICE}\n`;
  }
  return `If a majority of some key's replicas have lost their data, ${mayHold}. Otherwise the other nodes supply what this backup lacks.\n`;
}
