/** A member's end of the channel to its supervisor: it reports on this member, and asks about the whole machine. */
import type { Metric } from "../../core/base/metrics.ts";
import type { Clock } from "../../env/clock.ts";
import type { LocalChannel } from "../../env/local-channel.ts";
import { within } from "../../env/worker.ts";
import { createApp, type HttpApp } from "../../http/app.ts";
import type { HttpDeps, Machine, MadeBackup, Readiness } from "../../http/message/deps.ts";
import { ownMetrics } from "../../http/routes/ops-routes.ts";
import type { Manifest } from "../../storage/directory/manifest.ts";
import {
  ask,
  failureOf,
  type MemberStanding,
  oneAtATime,
  SILENCE_MAX_MS,
  serve,
} from "./supervisor-messages.ts";

/** Most health checks time out after a second. */
const HEALTH_MAX_MS = 600;
/** Prometheus times out after ten seconds. */
const METRICS_MAX_MS = 8_000;

const UNSUPERVISED: Readiness = { ready: false, reason: "the supervisor does not respond" };

/** Creates the app of a member, and lets its supervisor call it. REQUIRES: `channel` has not connected yet. */
export function createSupervisedApp(
  channel: LocalChannel,
  deps: HttpDeps,
  standing: () => MemberStanding,
): HttpApp {
  const machine = new SupervisorLink(channel, deps.env.clock);
  const app = createApp({ ...deps, machine });
  serve(channel, "health", () => {
    machine.noteHeard();
    return { ...deps.ready(), ...standing() };
  });
  serve(channel, "metrics", () => ownMetrics(deps));
  serve(channel, "backup", async ({ target }) => {
    if (deps.backup === null) return { failure: "This node keeps no files" };
    return await deps.backup(target).then(({ manifest }) => manifest as Manifest, failureOf);
  });
  serve(channel, "scrape", async ({ authorization }) => {
    const headers = authorization === null ? {} : { authorization };
    const response = await app.fetch(new Request("http://localhost/metrics", { headers }));
    return { status: response.status, headers: [...response.headers], text: await response.text() };
  });
  return app;
}

class SupervisorLink implements Machine {
  readonly #channel: LocalChannel;
  readonly #clock: Clock;
  /** When the supervisor last showed that it runs. It asks for this member's health every second. */
  #heardMs: number;
  #lastReady = UNSUPERVISED;

  constructor(channel: LocalChannel, clock: Clock) {
    this.#channel = channel;
    this.#clock = clock;
    this.#heardMs = clock.monotonicMs();
  }

  noteHeard(): void {
    this.#heardMs = this.#clock.monotonicMs();
  }

  async isAlive(): Promise<boolean> {
    // It may be this member that has not run.
    if (this.#isSilent()) await within(this.#clock, HEALTH_MAX_MS, this.#refresh());
    return !this.#isSilent();
  }

  /** While the supervisor is slow, the machine keeps its last readiness, as a busy node does. */
  async ready(): Promise<Readiness> {
    await within(this.#clock, HEALTH_MAX_MS, this.#refresh());
    return this.#isSilent() ? UNSUPERVISED : this.#lastReady;
  }

  async metrics(): Promise<readonly Metric[] | null> {
    const asked = ask(this.#channel, "machineMetrics", null).catch(() => null);
    return (await within(this.#clock, METRICS_MAX_MS, asked)) ?? null;
  }

  async backup(): Promise<MadeBackup | "busy"> {
    const outcome = await ask(this.#channel, "machineBackup", null).catch((cause: unknown) => {
      throw new Error(`Cannot back up the machine: ${UNSUPERVISED.reason}`, { cause });
    });
    if (outcome !== "busy" && "failure" in outcome) throw new Error(outcome.failure);
    return outcome;
  }

  #isSilent(): boolean {
    return this.#clock.monotonicMs() - this.#heardMs > SILENCE_MAX_MS;
  }

  readonly #refresh = oneAtATime(async (): Promise<void> => {
    const readiness = await ask(this.#channel, "machineHealth", null).catch(() => null);
    if (readiness !== null) this.noteHeard();
    this.#lastReady = readiness ?? UNSUPERVISED;
  });
}
