import { expect, test } from "bun:test";
import { CountingLogger } from "../../../src/env/counting-logger.ts";

test("warnings and errors are counted by event, and every line is passed on", () => {
  const lines: string[] = [];
  const at = (level: string) => (event: string) => void lines.push(`${level} ${event}`);
  const logger = new CountingLogger({
    debug: at("debug"),
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
  });
  logger.debug("a");
  logger.info("b");
  logger.audit("c", {});
  logger.warn("d");
  logger.warn("d");
  logger.error("row-damaged");
  expect(lines).toEqual(["debug a", "info b", "info c", "warn d", "warn d", "error row-damaged"]);
  const counts = logger
    .collect()
    .map(({ labels, value }) => `${Object.values(labels ?? {})} ${value}`);
  expect(counts.slice(0, 3)).toEqual([
    "warn,d 2",
    "error,row-damaged 1",
    "error,database-damaged 0",
  ]);
});

test("the lines that a logger has lost are a metric", () => {
  const ignore = (): void => undefined;
  const logger = new CountingLogger({
    debug: ignore,
    info: ignore,
    warn: ignore,
    error: ignore,
    lostLines: () => ({ admin: 0, error: 0, write: 7, other: 0 }),
  });
  expect(logger.collect().filter(({ value }) => value > 0)).toMatchObject([
    { name: "gyre_log_lines_lost_total", labels: { kind: "write" }, value: 7 },
  ]);
});
