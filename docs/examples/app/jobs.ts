/**
 * A job queue in an atomic namespace. A worker claims a job by creating its lease, a second key with a TTL, so the
 * cluster's clock decides when a lease ends. A job runs at least once, and so must be safe to repeat.
 */
import type { GyreClient, Transaction } from "gyre-client";

export interface QueueOptions {
  /** Of the queue's keys. */
  readonly prefix?: string;
  /** How long a worker holds a job. Choose more than the slowest job takes. */
  readonly leaseSeconds?: number;
  /** After this many claims, a job moves to the key `failed:ID`. */
  readonly attemptsMax?: number;
}

/** Its methods return false, and change nothing, once the lease has ended. */
export interface Job<T> {
  readonly id: string;
  readonly payload: T;
  /** 1 for the first. */
  readonly attempt: number;
  complete(): Promise<boolean>;
  /** Gives the job up. Any worker may claim it after the delay. */
  retry(delaySeconds: number): Promise<boolean>;
}

export interface Queue<T> {
  /** Returns the job's id. */
  add(payload: T): Promise<string>;
  /** The oldest job that no worker holds, or undefined. */
  claim(): Promise<Job<T> | undefined>;
}

interface Stored<T> {
  readonly payload: T;
  readonly attempts: number;
}

export function createQueue<T>(client: GyreClient, options: QueueOptions = {}): Queue<T> {
  const { prefix = "queue:", leaseSeconds = 60, attemptsMax = 10 } = options;
  const jobKey = (id: string): string => `${prefix}job:${id}`;
  const leaseKey = (id: string): string => `${prefix}lease:${id}`;

  async function add(payload: T): Promise<string> {
    const id = `${Date.now()}-${crypto.randomUUID()}`;
    await client.putJson(jobKey(id), { payload, attempts: 0 }, { ttl: 0 });
    return id;
  }

  /** Every claim lists from the start, because a slow producer can add a job before those that are done. */
  async function claim(): Promise<Job<T> | undefined> {
    // This only saves requests. The transaction decides who gets a job.
    const leases = await Array.fromAsync(client.list({ prefix: leaseKey("") }), ({ name }) => name);
    const leased = new Set(leases);
    for await (const { name } of client.list({ prefix: jobKey(""), pageSize: 100 })) {
      const id = name.slice(jobKey("").length);
      const job = leased.has(leaseKey(id)) ? undefined : await tryClaim(id);
      if (job !== undefined) return job;
    }
    return undefined;
  }

  async function tryClaim(id: string): Promise<Job<T> | undefined> {
    const got = await client.get(jobKey(id));
    if (got.status !== "found") return undefined;
    const { payload, attempts } = got.value.json<Stored<T>>();
    const claiming = client.transaction().check(jobKey(id), got.etag).check(leaseKey(id), null);
    if (attempts >= attemptsMax) {
      await claiming
        .delete(jobKey(id))
        .putJson(`${prefix}failed:${id}`, payload, { ttl: 0 })
        .commit();
      return undefined;
    }
    const attempt = attempts + 1;
    const claimed = await claiming
      .putJson(jobKey(id), { payload, attempts: attempt }, { ttl: 0 })
      .put(leaseKey(id), "held", { ttl: leaseSeconds })
      .commit();
    if (!claimed.ok) return undefined;

    const whileHeld = (): Transaction => client.transaction().check(leaseKey(id), claimed.etag);
    const complete = async (): Promise<boolean> =>
      (await whileHeld().delete(jobKey(id)).delete(leaseKey(id)).commit()).ok;
    const retry = async (delaySeconds: number): Promise<boolean> => {
      // A TTL of 0 would mean never.
      const ttl = Math.max(delaySeconds, 0.001);
      return (await whileHeld().put(leaseKey(id), "waiting", { ttl }).commit()).ok;
    };
    return { id, payload, attempt, complete, retry };
  }

  return { add, claim };
}

/** Runs jobs until none can be claimed. One whose `work` throws is tried again later, after a delay that doubles. */
export async function drain<T>(
  queue: Queue<T>,
  work: (payload: T) => Promise<unknown>,
): Promise<void> {
  for (let job = await queue.claim(); job !== undefined; job = await queue.claim()) {
    try {
      await work(job.payload);
    } catch (error) {
      console.error(`Attempt ${job.attempt} of the job ${job.id} failed`, error);
      await job.retry(2 ** job.attempt);
      continue;
    }
    await job.complete();
  }
}
