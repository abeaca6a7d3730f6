/**
 * The part of a supervisor that speaks for its machine: readiness, metrics and node backups. Members that get such a
 * request on the shared address relay it to here, so the response does not depend on who took the connection.
 */

import { memberDirectory } from "../../config/config-members.ts";
import { gauge, type Metric } from "../../core/base/metrics.ts";
import type { Clock } from "../../env/clock.ts";
import type { LocalChannel } from "../../env/local-channel.ts";
import type { Logger } from "../../env/logger.ts";
import type { ProcessStats } from "../../env/process-stats.ts";
import { type Worker, within } from "../../env/worker.ts";
import type { MadeBackup, Readiness } from "../../http/message/deps.ts";
import { PROBLEM_CODES } from "../../http/message/problem.ts";
import {
  ask,
  type Failure,
  failureOf,
  HUNG_MS,
  serve,
} from "../../node/machine/supervisor-messages.ts";
import { statsMetrics } from "../../node/process-metrics.ts";
import { backupMachine, type MemberSource } from "../../offline/machine-backup.ts";
import { MACHINE_FILE, readMachine } from "../../offline/machine-directory.ts";
import { refuseUnlessFits } from "../../storage/directory/backup-space.ts";
import { BackupsDirectory, type BackupsParts } from "../../storage/directory/backups-directory.ts";
import { DataDirectoryError } from "../../storage/directory/data-directory-error.ts";
import { findIdentity, IDENTITY_FILES } from "../../storage/directory/identity-file.ts";
import { GAUGE_RULES } from "./gauge-rules.ts";
import { machineReadiness } from "./machine-readiness.ts";
import { MergedMetrics } from "./merged-metrics.ts";
import { WatchedMember } from "./watched-member.ts";

const CHECK_MS = 1_000;
/** How long a health check and a scrape wait for a member, before they use what it said last. */
const HEALTH_MAX_MS = 300;
const METRICS_MAX_MS = 2_000;
/** The supervisor's own use of the processor and of memory is merged like that of one more member. */
const SUPERVISOR = -1;

interface Parts {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Of the supervisor. */
  readonly processStats: () => ProcessStats;
  /** Writes one backup of these members. @throws Error with advice for the operator. */
  readonly backup: (members: readonly MemberSource[]) => Promise<MadeBackup>;
}

export class MachineMonitor implements Worker {
  readonly name = "machine-monitor";
  readonly #parts: Parts;
  readonly #merged = new MergedMetrics();
  readonly #all = new Map<number, WatchedMember>();
  #isStopping = false;
  #isBackingUp = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** The machine is not ready without this member from now on. REQUIRES: `channel` has not connected yet. */
  add(index: number, channel: LocalChannel): void {
    this.#all.set(index, new WatchedMember(index, channel, this.#merged));
    serve(channel, "machineHealth", () => this.#ready());
    serve(channel, "machineMetrics", () => this.#metrics());
    serve(channel, "machineBackup", () => this.#backup());
  }

  /** `kill` ends the new process without its help. */
  started(index: number, kill: () => void): void {
    this.#all.get(index)?.started(kill);
  }

  exited(index: number, wasRemoved: boolean): void {
    this.#all.get(index)?.exited(wasRemoved);
  }

  /** A call that blocks the member's event loop has made progress. */
  progressed(index: number): void {
    const isFirst = this.#all.get(index)?.noteProgress() === true;
    if (isFirst) this.#parts.logger.info("member-busy", { memberIndex: index });
  }

  /** Call before the members are told to stop, so that a load balancer learns of it at once. */
  stopping(): void {
    this.#isStopping = true;
  }

  /**
   * Kills a member that hangs. It still gets its share of new connections, and nobody else would end it: the machine
   * counts as alive, because restarting the other members would not help.
   */
  step(): Promise<number> {
    for (const member of this.#members) {
      if (member.addSilence(CHECK_MS) === HUNG_MS && !this.#isStopping) {
        this.#parts.logger.error("member-hung", {
          memberIndex: member.index,
          seconds: HUNG_MS / 1000,
        });
        member.kill();
      }
      void member.fetchHealth();
    }
    return Promise.resolve(CHECK_MS);
  }

  /** `/readyz` and `/metrics` of `--health-listen`. Never rejects. */
  readonly fetch = async (request: Request): Promise<Response> => {
    if (new URL(request.url).pathname === "/metrics") return await this.#scrape(request);
    const { ready, reason = "" } = await this.#ready();
    if (!ready) return notReady(reason);
    return new Response("ok\n", { headers: { "content-type": "text/plain; charset=utf-8" } });
  };

  /** In the order of their indexes, without those that were removed. */
  get #members(): WatchedMember[] {
    return [...this.#all.values()]
      .filter(({ isRemoved }) => !isRemoved)
      .sort((a, b) => a.index - b.index);
  }

  /** Returns the members that have responded in time. */
  async #fetchHealth(maxMs: number): Promise<WatchedMember[]> {
    const members = this.#members;
    const responses = await Promise.all(
      members.map((member) => within(this.#parts.clock, maxMs, member.fetchHealth())),
    );
    return members.filter((_, position) => responses[position] === true);
  }

  async #ready(): Promise<Readiness> {
    await this.#fetchHealth(HEALTH_MAX_MS);
    return this.#readiness();
  }

  #readiness(): Readiness {
    if (this.#isStopping) return { ready: false, reason: "the machine is stopping" };
    // A member that is down, has not started or has the wrong label cannot know that the cluster counts on it.
    const expected = new Set(this.#members.flatMap((member) => member.stripesInLayout));
    const states = this.#members.map((member) => member.readiness());
    return machineReadiness(
      states.map((state) => (expected.has(state.index) ? { ...state, isSpare: false } : state)),
    );
  }

  async #metrics(): Promise<Metric[]> {
    const { clock, processStats } = this.#parts;
    const reports = this.#members.flatMap((one) => [one.fetchHealth(), one.fetchMetrics()]);
    await within(clock, METRICS_MAX_MS, Promise.all(reports));
    const own = statsMetrics({ ...processStats(), openFiles: null, openFilesMax: null });
    this.#merged.record(SUPERVISOR, own);
    const up = readyFirst(this.#members.filter(({ isUp }) => isUp)).map(({ index }) => index);
    return [
      gauge("ready", "1 while /readyz returns 200.", Number(this.#readiness().ready)),
      ...this.#merged.collect([...up, SUPERVISOR]),
      ...own.filter(({ name }) => GAUGE_RULES[name] === "machine"),
      ...this.#members.flatMap((member) => member.collect()),
    ];
  }

  async #scrape({ headers }: Request): Promise<Response> {
    const authorization = headers.get("authorization");
    const [member] = readyFirst(await this.#fetchHealth(METRICS_MAX_MS));
    const response =
      member && (await ask(member.channel, "scrape", { authorization }).catch(() => undefined));
    if (response === undefined) return notReady("No member of the machine responds");
    return new Response(response.text, response);
  }

  async #backup(): Promise<MadeBackup | Failure | "busy"> {
    if (this.#isBackingUp) return "busy";
    this.#isBackingUp = true;
    try {
      await this.#fetchHealth(HEALTH_MAX_MS);
      const members = this.#members.filter(({ wasStarted }) => wasStarted);
      const down = members.find(({ isUp }) => !isUp)?.readiness();
      if (down === undefined) return await this.#parts.backup(members.map(sourceOf));
      return { failure: `Cannot back up now: member ${down.index} ${down.reason}. Try again` };
    } catch (error) {
      return failureOf(error);
    } finally {
      this.#isBackingUp = false;
    }
  }
}

type BackupsPlace = Omit<BackupsParts, "maker">;

export interface MachineBackups {
  /** Writes one backup of these members. @throws DataDirectoryError */
  backup(members: readonly MemberSource[]): Promise<MadeBackup>;
  /** As BackupsDirectory.removeUnfinished. */
  removeUnfinished(): Promise<void>;
}

/** The machine's backups go where those of a single node would. */
export function machineBackups(parts: BackupsPlace): MachineBackups {
  const { files, path: root } = parts;
  const directory = new BackupsDirectory({ ...parts, maker: () => makerOf(parts) });
  return {
    backup: async (members) => {
      const machine = readMachine(files, root);
      if (machine === null) {
        throw new DataDirectoryError(
          `Cannot back up now: ${root}/${MACHINE_FILE} is missing. Restart the machine with its --machine`,
        );
      }
      const sources = members.map(({ index }) => memberDirectory(root, index));
      return await directory.add(async (target) => {
        await refuseUnlessFits({ files, target, running: {} }, sources);
        return await backupMachine(files, target, machine, members);
      });
    },
    removeUnfinished: () => directory.removeUnfinished(),
  };
}

/** The id of member 0 if it still exists. A label is the second choice, because another cluster may use it too. */
function makerOf({ files, path }: BackupsPlace): string {
  const found = findIdentity(files, `${path}/${IDENTITY_FILES[0]}`);
  if (found.state === "whole") return found.identity.nodeId;
  return `${readMachine(files, path)?.label} ${path}`;
}

/** A member that is ready has a layout and the access tokens. */
function readyFirst(members: readonly WatchedMember[]): WatchedMember[] {
  return members.toSorted((a, b) => Number(b.readiness().ready) - Number(a.readiness().ready));
}

function sourceOf(member: WatchedMember): MemberSource {
  const backupTo: MemberSource["backupTo"] = async (target) => {
    const outcome = await member.backup(target);
    if ("failure" in outcome) throw new DataDirectoryError(outcome.failure);
    return outcome;
  };
  return { index: member.index, backupTo };
}

function notReady(detail: string): Response {
  const { status, title } = PROBLEM_CODES.not_ready;
  const problem = { type: "/docs#not_ready", title, status, code: "not_ready", detail };
  const headers = { "content-type": "application/problem+json" };
  return new Response(JSON.stringify(problem), { status, headers });
}
