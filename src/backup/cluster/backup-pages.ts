/** Fetches the pages of a cluster backup, and puts what may be missing from them into words. */
import { GyreConnectionError } from "../../client/contract/errors.ts";
import { utf8Decode } from "../../core/base/bytes.ts";
import { FormatError } from "../../core/base/errors.ts";
import { BACKUP_LINE_BYTES_MAX } from "../../core/base/limits.ts";
import {
  type BackupGap,
  type BackupPageHead,
  KEY_ORDER_START,
  type MemberPositions,
  STARTING_OVER,
} from "../../core/records/backup-entry.ts";
import { ByteStream } from "../../env/byte-stream.ts";
import { terminalName } from "../../program/text/output.ts";
import { type Namespace, type StoredEntry, storedEntries } from "./backup-files.ts";
import { BACKUP_PATH, type Catalog, type Session } from "./backup-session.ts";

const NAMESPACES_NAMED_MAX = 5;
const WHY_NODES_COUNT =
  ". Each node counts, because the cluster has not caught up with its new machine labels yet: " +
  "an earlier write may have all its copies on one machine";

export interface Page extends Omit<BackupPageHead, "entries"> {
  readonly entries: readonly StoredEntry[];
}

/** @throws GyreError; GyreConnectionError, also for a response that was cut off. */
export async function fetchPage(
  session: Session,
  cursor: string | null,
  since: MemberPositions | null,
): Promise<Page> {
  const from = cursor ?? KEY_ORDER_START;
  const records = `${BACKUP_PATH}/records${from === STARTING_OVER.cursor ? "" : `?cursor=${from}`}`;
  return await session.read(
    async () => session.client,
    since === null ? records : `${BACKUP_PATH}/changes`,
    ({ body, endpoint }) =>
      readPage(body).catch((cause: unknown) => {
        throw cause instanceof FormatError ? new GyreConnectionError(endpoint, { cause }) : cause;
      }),
    since === null ? undefined : { since, cursor },
  );
}

async function readPage(body: Uint8Array): Promise<Page> {
  const stream = ByteStream.of(body);
  const first = await stream.line(BACKUP_LINE_BYTES_MAX);
  if (first === null) throw new FormatError("The response is empty");
  const head = JSON.parse(utf8Decode(first)) as BackupPageHead;
  const entries = await storedEntries(body.subarray(first.length));
  if (entries.length !== head.entries) throw new FormatError("The response was cut off");
  return { ...head, entries };
}

/** Empty if the gap affects none of these namespaces. */
export function describeGap(gap: BackupGap, namespaces: readonly Namespace[]): string[] {
  const names = namespaces.filter(({ policy }) => policy === gap.policy).map(({ name }) => name);
  if (names.length === 0) return [];
  const more = names.length - NAMESPACES_NAMED_MAX;
  const listed =
    names.slice(0, NAMESPACES_NAMED_MAX).join(", ") + (more > 0 ? ` and ${more} more` : "");
  const where = `${names.length === 1 ? "namespace" : "namespaces"} ${listed}`;
  const what =
    gap.key === undefined ? "Writes to" : `The key ${terminalName(JSON.stringify(gap.key))} of`;
  const why = gap.countsNodes === true ? WHY_NODES_COUNT : "";
  return [`${what} the ${where} may be missing: ${describeSuspects(gap.nodes)}${why}`];
}

/** The nodes of a machine stand together, so that the reader can count the machines. */
function describeSuspects(nodes: BackupGap["nodes"]): string {
  const parts = [...Map.groupBy(nodes, ({ machine }) => machine)].map(([machine, members]) => {
    const problems = members.map(({ id, problem }) => `node ${id.slice(0, 8)} ${problem}`);
    const text = problems.sort().join(", ");
    return machine === undefined ? text : `machine ${machine} (${text})`;
  });
  return parts.sort().join(", ");
}

export function describeUnreached(
  nodes: readonly string[],
  { machines }: Pick<Catalog, "machines">,
): string[] {
  if (nodes.length === 0) return [];
  const nameOf = (id: string): string => {
    const machine = machines[id];
    return id.slice(0, 8) + (machine === undefined ? "" : ` (machine ${machine})`);
  };
  const names = nodes.map(nameOf).join(", ");
  return [
    `Namespaces, settings and revocations may be missing: no response from the nodes ${names}`,
  ];
}
