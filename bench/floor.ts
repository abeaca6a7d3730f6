/**
 * The least that a replicated, durable put can cost in JavaScript on SQLite. It stores one row for each key, in a table
 * and an index like Gyre's, and responds after an fsync here and on one peer. It has no versions, checksums, tokens,
 * cache or repair, trusts its input, and answers no gets. `npm run bench -- wide --only 'load-put*'` compares Gyre with it.
 *
 *     node bench/floor.ts DIRECTORY PORT PEER-PORT OTHER-PEER-PORT...
 *
 *     frame = rowsBytes:4 row*
 *     row   = keyBytes:2 bodyBytes:4 key body
 *
 * A peer acknowledges each frame with one byte.
 */
import { fdatasync, openSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import process from "node:process";
import Database from "better-sqlite3";

const HOST = "127.0.0.1";
/** Roughly what a record adds to its value. */
const HEAD_BYTES = 100;
const REDIAL_MS = 100;
/** As long as a node's response. */
const STORED = Buffer.from(
  `HTTP/1.1 204 No Content\r\netag: "${"0".repeat(32)}"\r\ngyre-context: ${"c".repeat(100)}\r\ngyre-acks: primary=2 fallback=0 of=3\r\n\r\n`,
);

const [directory = ".", ...numbers] = process.argv.slice(2);
const [port = 0, peerPort = 0, ...otherPorts] = numbers.map(Number);

const file = join(directory, `floor-${port}.db`);
const database = new Database(file);
// With NORMAL, SQLite leaves the log's fsync to us, so that it runs on another thread, as a node's does.
database.exec(`PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL;
  PRAGMA wal_autocheckpoint=2000; PRAGMA cache_size=-32768;
  CREATE TABLE record (key BLOB PRIMARY KEY, place INTEGER, body BLOB) WITHOUT ROWID;
  CREATE INDEX record_place ON record (place, key)`);
const log = openSync(`${file}-wal`, "r+");
const upsert = database.prepare(
  "INSERT INTO record VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET body = excluded.body",
);

const commit = database.transaction((batch: readonly Buffer[]) => {
  for (const rows of batch) {
    for (let at = 0; at < rows.length;) {
      const keyEnd = at + 6 + rows.readUInt16BE(at);
      const end = keyEnd + rows.readUInt32BE(at + 2);
      const key = rows.subarray(at + 6, keyEnd);
      upsert.run(key, placeOf(key), rows.subarray(keyEnd, end));
      at = end;
    }
  }
});

/** FNV-1a. */
function placeOf(key: Buffer): number {
  let hash = 2_166_136_261;
  for (const byte of key) hash = Math.imul(hash ^ byte, 16_777_619);
  return hash >>> 0;
}

/** Returns a function that adds an item. One batch runs at a time, with all items that have arrived meanwhile. */
function inBatches<Item>(run: (batch: Item[], done: () => void) => void): (item: Item) => void {
  const waiting: Item[] = [];
  let isBusy = false;
  const next = (): void => {
    isBusy = waiting.length > 0;
    if (isBusy) setImmediate(() => run(waiting.splice(0), next));
  };
  return (item) => {
    waiting.push(item);
    if (!isBusy) next();
  };
}

const store = inBatches<{ rows: Buffer; onDurable: () => void }>((batch, done) => {
  commit(batch.map(({ rows }) => rows));
  fdatasync(log, (error) => {
    if (error !== null) throw error;
    for (const { onDurable } of batch) onDurable();
    done();
  });
});

/** `unacknowledged` has a callback for each frame, oldest first. */
const peers: { socket: Socket; unacknowledged: (() => void)[] }[] = [];

function dial(other: number): void {
  const socket = connect({ host: HOST, port: other, noDelay: true });
  const unacknowledged: (() => void)[] = [];
  socket.once("connect", () => peers.push({ socket, unacknowledged }));
  socket.once("error", () => setTimeout(dial, REDIAL_MS, other));
  socket.on("data", (acks: Buffer) => {
    for (const onAck of unacknowledged.splice(0, acks.length)) onAck();
  });
}

const replicate = inBatches<{ row: Buffer; client: Socket }>((batch, done) => {
  const frame = Buffer.concat([Buffer.alloc(4), ...batch.map(({ row }) => row)]);
  frame.writeUInt32BE(frame.length - 4);
  const missing = new Set(["here", "on a peer"]);
  const durable = (where: string) => (): void => {
    if (!missing.delete(where) || missing.size > 0) return;
    for (const { client } of batch) client.write(STORED);
    done();
  };
  for (const { socket, unacknowledged } of peers) {
    unacknowledged.push(durable("on a peer"));
    socket.write(frame);
  }
  store({ rows: frame.subarray(4), onDurable: durable("here") });
});

/** `take` handles the first message, and returns its length, or 0 while it is incomplete. */
function listen(at: number, take: (bytes: Buffer, socket: Socket) => number): void {
  createServer({ noDelay: true }, (socket) => {
    let rest: Buffer = Buffer.alloc(0);
    socket.on("error", () => socket.destroy());
    socket.on("data", (chunk: Buffer) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      for (let taken = 1; taken > 0 && rest.length > 0; rest = rest.subarray(taken))
        taken = take(rest, socket);
    });
  }).listen(at, HOST);
}

function takeFrame(bytes: Buffer, socket: Socket): number {
  const end = bytes.length < 4 ? 4 : 4 + bytes.readUInt32BE(0);
  if (bytes.length < end) return 0;
  store({ rows: bytes.subarray(4, end), onDurable: () => socket.write("+") });
  return end;
}

let puts = 0;

/** Any get asks whether the peers are connected. */
function takeRequest(bytes: Buffer, client: Socket): number {
  const bodyAt = bytes.indexOf("\r\n\r\n") + 4;
  if (bodyAt < 4) return 0;
  const head = bytes.toString("latin1", 0, bodyAt);
  if (head.startsWith("GET")) {
    const status = peers.length === otherPorts.length ? "200 OK" : "503 Service Unavailable";
    client.write(`HTTP/1.1 ${status}\r\ncontent-length: 0\r\n\r\n`);
    return bodyAt;
  }
  const valueBytes = Number(/content-length: (\d+)/i.exec(head)?.[1]);
  if (bytes.length < bodyAt + valueBytes) return 0;
  const key = head.slice("PUT /v1/kv/".length, head.indexOf(" HTTP/"));
  const headAt = 6 + key.length;
  const row = Buffer.allocUnsafe(headAt + HEAD_BYTES + valueBytes);
  row.writeUInt16BE(key.length, 0);
  row.writeUInt32BE(HEAD_BYTES + valueBytes, 2);
  row.write(key, 6, "latin1");
  // Each row differs from the last, because SQLite skips a write that changes nothing.
  row.fill(0, headAt, headAt + HEAD_BYTES).writeDoubleBE(++puts * 65_536 + port, headAt);
  bytes.copy(row, headAt + HEAD_BYTES, bodyAt);
  replicate({ row, client });
  return bodyAt + valueBytes;
}

listen(peerPort, takeFrame);
listen(port, takeRequest);
for (const other of otherPorts) dial(other);
