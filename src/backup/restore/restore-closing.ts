/** Keeps clients out of the namespaces that are restored whole, until their keys have passed the check. */
import { CliError } from "../../program/platform/errors.ts";
import { jsonOf } from "../../program/remote/connection.ts";
import type { Namespace } from "../cluster/backup-files.ts";
import type { Catalog, Session } from "../cluster/backup-session.ts";
import type { Checked } from "./restore-check.ts";
import type { RestoreJournal } from "./restore-journal.ts";
import type { Planned } from "./restore-plan.ts";
import { NotEmptyError, refuseUnlessEmpty } from "./restore-scope.ts";

export interface ClosingFlags {
  readonly namespace?: string | undefined;
  readonly "serve-meanwhile"?: boolean | undefined;
}

const ABANDON = "`gyre namespace abandon-restore NAME`";

export class Closing {
  readonly #session: Session;
  readonly #journal: RestoreJournal;
  readonly #target: Catalog;
  /** The names of the namespaces that this run is to keep closed. */
  readonly #wanted: ReadonlySet<string>;
  /** Those that this restore has closed, or may have, in this run or an earlier one. */
  readonly #closed = new Set<string>();

  /** Changes nothing. @throws CliError if another restore is in the way, or clients cannot be kept out. */
  constructor(
    session: Session,
    journal: RestoreJournal,
    target: Catalog,
    planned: readonly Planned[],
    flags: ClosingFlags,
  ) {
    this.#session = session;
    this.#journal = journal;
    this.#target = target;
    const { id: own, passed = [] } = journal.state;
    for (const { id, name } of target.namespaces) {
      const restore = target.restoring?.[id];
      const isNeeded = flags.namespace === undefined || planned.some((one) => one.name === name);
      if (restore === own) this.#closed.add(name);
      else if (restore !== undefined && isNeeded) throw closedByAnother(name);
    }
    const whole = planned.filter(
      ({ name, prefix, onlyMissing }) => prefix === "" && !onlyMissing && !passed.includes(name),
    );
    const wanted = flags["serve-meanwhile"] === true ? [] : whole;
    const canClose = target.restoring !== undefined;
    if (!canClose) this.#refuseIfInUse(wanted);
    this.#wanted = new Set(canClose ? wanted.map(({ name }) => name) : []);
  }

  /** No client knows a new name that `--into` has chosen, so such a restore is safe without closing. */
  #refuseIfInUse(planned: readonly Planned[]): void {
    const isBegun = (name: string) => Object.hasOwn(this.#journal.state.namespaces, name);
    const names = planned
      .filter(
        ({ name, source }) =>
          name === source.namespace.name || (this.#exists(name) && !isBegun(name)),
      )
      .map(({ name }) => name);
    if (names.length === 0) return;
    throw new CliError(
      `Cannot keep clients out of ${names.join(", ")} during the restore: that needs cluster version 9. Nothing was changed. ` +
        "Finish the upgrade, or stop the clients and add --serve-meanwhile",
    );
  }

  #exists(name: string): boolean {
    return this.#target.namespaces.some((namespace) => namespace.name === name);
  }

  /**
   * Closes the namespaces that exist, and opens those that an earlier run has closed and this one is to serve.
   * @throws CliError if a client has written to one since it was found empty.
   */
  async begin(planned: readonly Planned[], isResumed: boolean): Promise<void> {
    await this.#open([...this.#closed].filter((name) => !this.#wanted.has(name)));
    const existing = planned.filter(({ name }) => this.#wanted.has(name) && this.#exists(name));
    for (const { name } of existing) await this.put(name, {});
    if (!isResumed) await this.confirmEmpty(existing);
  }

  /** Creates or changes a namespace. One that is to be closed is so in the same step. */
  put(name: string, settings: object): ReturnType<typeof putNamespace> {
    if (!this.#wanted.has(name)) return putNamespace(this.#session, name, settings);
    this.#closed.add(name);
    return putNamespace(this.#session, name, { ...settings, restoring: true });
  }

  /** For namespaces that served until just now. @throws NotEmptyError, and they serve again. */
  async confirmEmpty(planned: readonly Planned[]): Promise<void> {
    const closed = planned.filter(({ name }) => this.#wanted.has(name));
    try {
      await refuseUnlessEmpty(this.#session, closed, closed, false);
    } catch (error) {
      if (error instanceof NotEmptyError) await this.#open(closed.map(({ name }) => name));
      throw error;
    }
  }

  /** Notes the namespaces that an operator has opened or deleted. REQUIRES: the journal has their ids. */
  forgetEnded({ restoring = {} }: Catalog): void {
    const { id, namespaces } = this.#journal.state;
    for (const name of this.#closed) {
      if (restoring[namespaces[name] ?? 0] !== id) this.#closed.delete(name);
    }
  }

  /** @throws CliError if `forgetEnded` has found one. */
  confirmClosed(): void {
    const name = [...this.#wanted].find((one) => !this.#closed.has(one));
    if (name === undefined) return;
    throw new CliError(`The restore of ${name} was abandoned while this command ran`);
  }

  staysClosed(name: string, { notRestored }: Checked): boolean {
    return this.#closed.has(name) && notRestored.has(name);
  }

  get isOver(): boolean {
    return this.#closed.size === 0;
  }

  /** Opens the namespaces in which every key has passed the check. */
  async end(checked: Checked): Promise<void> {
    const passed = [...this.#closed].filter((name) => !this.staysClosed(name, checked));
    if (passed.length > 0) {
      // If a later step fails, the next run must not close what clients are using by then.
      const { state } = this.#journal;
      state.passed = [...(state.passed ?? []), ...passed];
      await this.#journal.save();
    }
    await this.#open(passed);
  }

  /** Call however the restore ends. */
  async report(): Promise<void> {
    if (this.isOver) return;
    await this.#session.platform.stderr.write(
      `Still closed to clients: ${[...this.#closed].join(", ")}. Run the same command again, or give up with ${ABANDON}\n`,
    );
  }

  async #open(names: readonly string[]): Promise<void> {
    for (const name of names) {
      await putNamespace(this.#session, name, { restoring: false });
      this.#closed.delete(name);
    }
  }
}

function closedByAnother(name: string): CliError {
  return new CliError(
    `Another restore has closed the namespace ${name}. Nothing was restored. Let that one finish, run its command again with its journal, or end it with ${ABANDON}`,
  );
}

export async function putNamespace(
  session: Session,
  name: string,
  settings: object,
): Promise<Namespace> {
  const target = `/v1/namespaces/${encodeURIComponent(name)}`;
  const body = JSON.stringify(settings);
  const request = { method: "PUT", target, body, repeatable: true, accept: [200, 201] } as const;
  return jsonOf<Namespace>(await session.retry(() => session.client.send(request)));
}
