/** Reads the string keys of one database of a live Redis or Valkey, with SCAN. */
import { bytesToHex } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { ClientCertificate, RedisCommand } from "../../program/platform/source-access.ts";
import { textOrUndefined } from "../../program/text/output.ts";
import { checkValueLength } from "../formats/bulk-item.ts";
import { staleness } from "./redis-role.ts";
import { parseRedisAddress, RedisSession, textOf } from "./redis-session.ts";
import {
  type LiveOptions,
  type ReadContext,
  type SourceEntry,
  type StoreSource,
  VANISHED,
} from "./source.ts";
import type { ImportLoss } from "./source-notes.ts";

const SCAN_KEYS = "500";
/** Values requested at once, which both sides must buffer. The last one may exceed it. */
const PIPELINE_BYTES = 8 * 1024 * 1024;
const NO_EXPIRY = -1;
const NO_KEY = -2;
const REPLICATION: RedisCommand = ["INFO", "replication"];
const UNCHECKED_REPLICA =
  "a replica that may be cut off from its primary: checking that needs the INFO command";

export interface RedisOptions extends LiveOptions {
  readonly clientCertificate: ClientCertificate | undefined;
  /** A replica that may be cut off from its primary is read with a warning. */
  readonly allowsStale: boolean;
}

interface Scan extends ReadContext {
  readonly session: RedisSession;
  /** PEXPIRETIME is exact, but needs Redis 7. */
  readonly expiryCommand: "PEXPIRETIME" | "PTTL";
  readonly clock: Platform["clock"];
  /** Takes the reply to REPLICATION. @throws CliError */
  checkLink(reply: unknown): void;
}

/** @throws CliError */
export async function openRedis(
  platform: Platform,
  given: string,
  options: RedisOptions,
): Promise<StoreSource> {
  const address = parseRedisAddress(given, options.clientCertificate);
  const session = new RedisSession(platform, address, options);
  // Only SCAN must succeed. Old servers, proxies and restricted users lack the others.
  const [probe, size, expiry, keyspace, cluster, hello, replication] = await session.send([
    ["SCAN", "0", "COUNT", "1"],
    ["DBSIZE"],
    ["PEXPIRETIME", ""],
    ["INFO", "keyspace"],
    ["INFO", "cluster"],
    ["HELLO", "2"],
    REPLICATION,
  ]);
  if (!Array.isArray(probe)) {
    session.close();
    throw session.refusal(probe);
  }
  const about = [hello].flat().map(textOf);
  const isUnchecked = about.includes("replica") && textOf(replication) === "";
  const stale = isUnchecked ? UNCHECKED_REPLICA : staleness(textOf(replication));
  if (stale !== null && !options.allowsStale) {
    session.close();
    throw staleError(address.name, stale);
  }
  const isCluster = textOf(cluster).includes("cluster_enabled:1") || about.includes("cluster");
  const leftOut = partsLeftOut(address.database, keyspace, isCluster);
  // A node of a cluster redirects only commands that it knows.
  const isMoved = expiry instanceof Error && expiry.message.startsWith("MOVED");
  const expiryCommand = typeof expiry === "number" || isMoved ? "PEXPIRETIME" : "PTTL";
  return {
    name: address.name,
    keyCount: typeof size === "number" ? size : null,
    async *entries(context) {
      for (const [warning, loss] of leftOut) context.notes.leaveOut(warning, loss);
      if (isUnchecked) context.notes.warnings.add(`the source is ${UNCHECKED_REPLICA}`);
      let hasWarned = false;
      const checkLink = (reply: unknown): void => {
        const state = staleness(textOf(reply));
        if (state === null || hasWarned) return;
        if (!options.allowsStale) throw staleError(address.name, state);
        context.notes.warnings.add(`the source is ${state}`);
        hasWarned = true;
      };
      checkLink(replication);
      const scan: Scan = { ...context, session, expiryCommand, clock: platform.clock, checkLink };
      let cursor = "0";
      do {
        const [reply] = await session.send([["SCAN", cursor, "COUNT", SCAN_KEYS]]);
        if (!Array.isArray(reply) || !Array.isArray(reply[1])) throw session.refusal(reply);
        cursor = textOf(reply[0]);
        yield* readPage(scan, reply[1]);
      } while (cursor !== "0" && !options.isStopped());
    },
    close: async () => session.close(),
  };
}

function staleError(name: string, state: string): CliError {
  return new CliError(
    `Cannot read ${name}: it is ${state}. Import from the primary, or add --allow-stale to copy what the replica has`,
  );
}

/** The keys that a scan of this database on this server does not reach. */
function partsLeftOut(
  imported: number,
  keyspace: unknown,
  isCluster: boolean,
): (readonly [warning: string, loss: ImportLoss])[] {
  const parts = [...textOf(keyspace).matchAll(/^db(\d+):keys=(\d+)/gm)]
    .filter(([, database]) => Number(database) !== imported)
    .map(([, database, keys]): [string, ImportLoss] => [
      `database ${database} is left out: it has ${counted(Number(keys), "key")}`,
      "databases",
    ]);
  if (isCluster) {
    parts.push([
      "this node has only a part of its cluster's keys: import from every primary",
      "other-nodes",
    ]);
  } else if (keyspace instanceof Error)
    parts.push([
      "other databases may be left out: finding them needs the INFO command",
      "databases",
    ]);
  return parts;
}

async function* readPage(
  scan: Scan,
  names: readonly Uint8Array[],
): AsyncGenerator<SourceEntry, void, void> {
  const wanted = names
    .map((name) => ({ name, text: textOrUndefined(name) }))
    .filter(({ text }) => text === undefined || !scan.skips(text));
  const types = await scan.session.send(wanted.map(({ name }) => ["TYPE", name]));
  const strings: string[] = [];
  for (const [at, { name, text }] of wanted.entries()) {
    const key = text ?? `0x${bytesToHex(name)}`;
    const type = textOf(types[at]);
    if (type === "") yield faultOf(scan, key, types[at]);
    else if (type === "none") scan.notes.skip(VANISHED, key, null);
    else if (type !== "string") scan.notes.skip(`type ${type}`, key, "types");
    else if (text === undefined)
      yield { key, fault: "the key is not UTF-8 (shown in hex): rename it" };
    else strings.push(key);
  }
  const lengths = await scan.session.send(strings.map((key) => ["STRLEN", key]));
  const keys: string[] = [];
  let bytes = 0;
  for (const [at, key] of strings.entries()) {
    const length = lengths[at];
    if (typeof length !== "number") {
      yield faultOf(scan, key, length);
      continue;
    }
    const fault = checkValueLength(length);
    if (fault === null) keys.push(key);
    else yield { key, fault };
    bytes += length;
    if (bytes < PIPELINE_BYTES) continue;
    yield* readValues(scan, keys.splice(0));
    bytes = 0;
  }
  yield* readValues(scan, keys);
}

async function* readValues(
  scan: Scan,
  keys: readonly string[],
): AsyncGenerator<SourceEntry, void, void> {
  const reads = keys.flatMap((key): RedisCommand[] => [
    ["GET", key],
    [scan.expiryCommand, key],
  ]);
  // Every page ends here, even an empty one, so no value is stored and no scan ends without a check after it.
  const replies = await scan.session.send([...reads, REPLICATION]);
  scan.checkLink(replies.at(-1));
  const baseMs = scan.expiryCommand === "PTTL" ? scan.clock.wallMs() : 0;
  for (const [at, key] of keys.entries()) {
    const [value, expiry] = replies.slice(2 * at, 2 * at + 2);
    if (value === null || expiry === NO_KEY) scan.notes.skip(VANISHED, key, null);
    else if (!(value instanceof Uint8Array)) yield faultOf(scan, key, value);
    else if (typeof expiry !== "number") yield faultOf(scan, key, expiry);
    else yield { key, value, expiresMs: expiry === NO_EXPIRY ? undefined : baseMs + expiry };
  }
}

function faultOf({ session }: Scan, key: string, reply: unknown): SourceEntry {
  return { key, fault: session.refusal(reply).message };
}
