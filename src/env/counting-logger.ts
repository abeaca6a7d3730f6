/** Counts warnings and errors by event, so that whatever is logged can raise an alert. */
import { counter, type Metric } from "../core/base/metrics.ts";
import type { LogFields, Logger } from "./logger.ts";

type Level = "warn" | "error";

/** The errors that have an alert of their own. They start at 0, so that `increase` sees the first one. */
const ALERTED = [
  ...["row-damaged", "database-damaged", "database-broken", "database-lost-commits"],
  ...["node-id-in-use", "superseded-by-another-process"],
];

/** Event names are constants of the source, which bounds the number of series. The log level has no effect here. */
export class CountingLogger implements Logger {
  readonly #logger: Logger;
  readonly #counts: Readonly<Record<Level, Map<string, number>>> = {
    warn: new Map(),
    error: new Map(ALERTED.map((event) => [event, 0])),
  };

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  readonly debug = (event: string, fields?: LogFields): void => this.#logger.debug(event, fields);
  readonly info = (event: string, fields?: LogFields): void => this.#logger.info(event, fields);
  readonly warn = (event: string, fields?: LogFields): void => this.#log("warn", event, fields);
  readonly error = (event: string, fields?: LogFields): void => this.#log("error", event, fields);

  readonly audit = (event: string, fields: LogFields): void => {
    if (this.#logger.audit === undefined) this.#logger.info(event, fields);
    else this.#logger.audit(event, fields);
  };

  collect(): Metric[] {
    const events = Object.entries(this.#counts).flatMap(([level, counts]) =>
      [...counts].map(([event, count]) => ({
        ...counter("log_events", "Warnings and errors that this process has logged.", count),
        labels: { level, event },
      })),
    );
    const lost = Object.entries(this.#logger.lostLines?.() ?? {}).map(([kind, count]) => ({
      ...counter("log_lines_lost", "Log lines dropped because their reader was too slow.", count),
      labels: { kind },
    }));
    return [...events, ...lost];
  }

  #log(level: Level, event: string, fields: LogFields | undefined): void {
    const counts = this.#counts[level];
    counts.set(event, (counts.get(event) ?? 0) + 1);
    this.#logger[level](event, fields);
  }
}
