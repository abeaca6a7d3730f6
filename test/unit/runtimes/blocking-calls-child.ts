/**
 * A member whose event loop is blocked by one SQLite statement, which reads for minutes. It prints its
 * health listener's URL, and its watchdog then reports.
 */
import { writeSync } from "node:fs";
import process from "node:process";
import { listenHealth, SignsOfLife } from "../../../runtimes/http-server/listen-health.ts";
import { watchSupervisor } from "../../../runtimes/startup/supervisor-link.ts";
import { systemDriver } from "../../support/sqlite-drivers.ts";

/** Each fills a page. */
const ROWS = 10_000;

const ignore = (): void => undefined;
const error = (event: string, fields?: object): void =>
  void writeSync(2, `${event} ${JSON.stringify(fields)}\n`);
await watchSupervisor({ debug: ignore, info: ignore, warn: ignore, error }, 0, 20);
const { url } = await listenHealth({
  host: "127.0.0.1",
  port: 0,
  fetch: () => new Response("ok\n"),
  signs: new SignsOfLife(),
  silenceMaxMs: 1_000,
});
const database = (await systemDriver()).open(process.argv[2] ?? "");
// Each lookup must read the file. On Deno, a connection may use the page caches of Deno's own databases too, so a small
// cache is not enough: the table has 40 MB. An fsync would wait for the writes of other tests.
database.exec(`PRAGMA cache_size=2; PRAGMA synchronous=OFF; CREATE TABLE t (body BLOB);
  WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS})
  INSERT INTO t SELECT zeroblob(3000) FROM n`);
writeSync(1, `${url}\n`);
database
  .prepare(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1e9)
    SELECT sum((SELECT length(body) FROM t WHERE rowid = i % ${ROWS} + 1)) FROM n`)
  .get();
