import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { IN_MEMORY, type SqliteDatabase, SqliteError } from "../../../../src/env/sqlite.ts";
import { RenewableDatabase } from "../../../../src/storage/space/renewable-database.ts";
import { LoggedConnection, StatementLog } from "../../../../src/storage/space/statement-log.ts";
import { systemDriver } from "../../../support/sqlite-drivers.ts";

const driver = await systemDriver();
let connection: SqliteDatabase;
let database: RenewableDatabase;

beforeEach(() => {
  connection = driver.open(IN_MEMORY);
  database = new RenewableDatabase(connection);
  database.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, value); INSERT INTO t VALUES (1, 'old')");
  database.exec("BEGIN IMMEDIATE");
  database.beginStatementLog();
});
afterEach(() => database.close());

const rows = (): unknown[] => database.prepare("SELECT * FROM t").all().map(Object.values);
const replay = (): boolean => database.replay(() => undefined);

test("a replay repeats every kind of write, after a moment without them", () => {
  database.prepare("INSERT INTO t VALUES (?, ?)").run(2, "run");
  database.prepare("INSERT INTO t VALUES (?, ?) RETURNING id").get(3, "get");
  database.prepare("DELETE FROM t WHERE id = ? RETURNING value").all(1);
  database.exec("ALTER TABLE t ADD COLUMN more; PRAGMA user_version=7");
  database.exec("SAVEPOINT s; DELETE FROM t; ROLLBACK TO s");
  let between: unknown[] = [];
  const isReplayed = database.replay(() => {
    between = connection.prepare("SELECT value FROM t").all();
  });
  expect([isReplayed, between]).toEqual([true, [{ value: "old" }]]);
  expect(database.prepare("SELECT id, value, more FROM t").all().map(Object.values)).toEqual([
    [2, "run", null],
    [3, "get", null],
  ]);
});

test("a replay writes what a buffer held when its statement ran", () => {
  const insert = database.prepare("INSERT OR REPLACE INTO t VALUES (?, ?)");
  const buffer = Buffer.of(1);
  insert.run(1, buffer);
  buffer[0] = 2;
  insert.run(2, buffer);
  buffer[0] = 3;
  replay();
  expect(rows()).toEqual([
    [1, Uint8Array.of(1)],
    [2, Uint8Array.of(2)],
  ]);
});

test("later transactions and replays prepare no statement, which Bun would keep until the close", () => {
  const prepared: string[] = [];
  const prepare = connection.prepare.bind(connection);
  connection.prepare = (sql) => {
    prepared.push(sql);
    return prepare(sql);
  };
  database.endStatementLog();
  database.beginStatementLog();
  database.exec("INSERT INTO t VALUES (2, 'new')");
  expect([replay(), prepared]).toEqual([true, []]);
});

describe("a replay fails, and no statement runs after it", () => {
  test.each<[string, () => void]>([
    [
      "if a row was changed without a record of it",
      () => connection.exec("UPDATE t SET value = 'new'"),
    ],
    ["if the schema was", () => connection.exec("ALTER TABLE t ADD COLUMN more")],
    ["if a pragma has written", () => connection.exec("PRAGMA user_version=7")],
    [
      "if a statement returns other rows",
      () => database.prepare("UPDATE t SET value = randomblob(16) RETURNING value").all(),
    ],
    ["if SQLite has rolled back by itself", () => connection.exec("ROLLBACK")],
  ])("%s", (_, write) => {
    write();
    expect(replay).toThrow(SqliteError);
    expect(() => database.exec("DELETE FROM t")).toThrow(SqliteError);
    expect(rows).toThrow(SqliteError);
    expect(connection.prepare("SELECT id FROM t").all()).toEqual([{ id: 1 }]);
  });
});

test("no write follows a read that had an I/O error, since it could commit itself", () => {
  const log = new StatementLog(new LoggedConnection(connection));
  const failure = new SqliteError("io", "disk I/O error");
  const fail = (): never => {
    throw failure;
  };
  expect(() => log.read(fail)).toThrow(failure);
  expect(() => log.write(() => [], [])).toThrow(failure);
});

test("a transaction that outgrows its statement log stays as it is", () => {
  const update = database.prepare("UPDATE t SET value = length(?)");
  const large = new Uint8Array(16 * 2 ** 20);
  for (let i = 0; i < 4; i++) update.run(large);
  expect(replay()).toBe(false);
  expect(rows()).toEqual([[1, large.length]]);
});
