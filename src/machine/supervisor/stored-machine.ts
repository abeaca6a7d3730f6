/** Keeps `machine.json` in step with what the members have done. */
import {
  encodeMachine,
  MACHINE_FILE,
  type MachineRecord,
  writeMachine,
} from "../../offline/machine-directory.ts";
import type { MachineHost } from "../../program/platform/supervision.ts";

/** Every method that writes throws an Error if it cannot. */
export class StoredMachine {
  readonly #host: Pick<MachineHost, "files" | "root">;
  readonly #before: MachineRecord | null;
  #wanted: MachineRecord;
  readonly #leaving: Set<number>;
  #written: MachineRecord | null;
  #isAccepted = false;

  constructor(
    host: Pick<MachineHost, "files" | "root">,
    before: MachineRecord | null,
    wanted: MachineRecord,
  ) {
    this.#host = host;
    this.#before = before;
    this.#written = before;
    this.#wanted = wanted;
    this.#leaving = new Set(wanted.leaving);
  }

  get label(): string {
    return this.#wanted.label;
  }

  relabel(label: string): void {
    this.#wanted = { ...this.#wanted, label };
    this.#save();
  }

  isLeaving(index: number): boolean {
    return this.#leaving.has(index);
  }

  /** Must precede the first member, which may put the label or its own leave into the layout at any moment. */
  begin(): void {
    this.#save();
  }

  accept(): void {
    this.#isAccepted = true;
    this.#save();
  }

  /** The member's directory is gone, or it stays after all. */
  endLeave(index: number): void {
    this.#leaving.delete(index);
    this.#save();
  }

  /** Takes back a start that has failed. `acted` are the members that may have changed the layout all the same. */
  undo(acted: ReadonlySet<number>): void {
    const { files, root } = this.#host;
    if (this.#before === null && acted.size === 0) {
      files.remove(`${root}/${MACHINE_FILE}`);
      return;
    }
    for (const index of this.#leaving) {
      if (!acted.has(index) && !this.#before?.leaving?.includes(index)) this.#leaving.delete(index);
    }
    this.#isAccepted = false;
    this.#save();
  }

  /** Writes only a change, so that a machine starts on a full disk. */
  #save(): void {
    const { cores = 0, all } = (this.#isAccepted ? this.#wanted : this.#before) ?? {};
    const leaving = this.#leaving.size > 0 ? [...this.#leaving] : undefined;
    const record = { label: this.#wanted.label, cores, all, leaving };
    if (this.#written !== null && encodeMachine(record) === encodeMachine(this.#written)) return;
    writeMachine(this.#host.files, this.#host.root, record);
    this.#written = record;
  }
}
