/** What version 0.9.0 set out to gain: the most that each row may cost, as a share of what it cost in 0.8.0. */

export interface Goal {
  readonly title: string;
  readonly ratioMax: number;
  /** Default: processor time. */
  readonly of?: "latencyUs";
}

export const GOALS_RELEASE = "0.8.0";

/** By the row's name. */
export const GOALS: Readonly<Record<string, Goal>> = {
  "queue-50k-deleted": {
    title: "a repeated list of 10 keys behind 50,000 deleted ones",
    ratioMax: 0.03,
  },
  "mirror-behind-50k-deleted": {
    title: "a repeated start of a mirror behind them",
    ratioMax: 0.05,
  },
  "mirror-10k/key": { title: "a mirror of 10,000 keys, for each key", ratioMax: 0.35 },
  "list-1k-of-100k": { title: "a list of 1,000 keys", ratioMax: 0.6 },
  "list-1k-values-of-100k": { title: "the same with values", ratioMax: 0.4 },
  "count-100k/key": { title: "a count of 100,000 keys, for each key", ratioMax: 0.25 },
  "command-get": { title: "`gyre get`", ratioMax: 0.6 },
  "load-atomic-put": { title: "an atomic put", ratioMax: 0.7 },
  "load-atomic-client": { title: "the same through the default client", ratioMax: 0.6 },
  "load-transaction": { title: "a transaction on two keys", ratioMax: 0.6 },
  "load-put": { title: "a plain put", ratioMax: 0.85 },
  "load-atomic-hot": { title: "a put to one hot atomic key", ratioMax: 1 },
  "atomic-put-alone": {
    title: "the latency of a single caller's atomic put",
    ratioMax: 1,
    of: "latencyUs",
  },
  "load-get": { title: "a get", ratioMax: 1 },
};
