/** `gyre serve --cores` with files in a map, a virtual clock, and members that do what the test says. */
import { runCli } from "../../src/cli/main.ts";
import { memberDirectory } from "../../src/config/config-members.ts";
import type { LogFields } from "../../src/env/logger.ts";
import { type MachineRecord, readMachine } from "../../src/offline/machine-directory.ts";
import type { MachineHost, MemberStart } from "../../src/program/platform/supervision.ts";
import { createFakePlatform } from "./cli-platform.ts";
import { VirtualClock } from "./virtual-clock.ts";

const ROOT = "/d";

export interface FakeMember extends MemberStart {
  readonly signals: string[];
}

export class FakeMachine {
  readonly files = new Map<string, Uint8Array>();
  readonly clock = new VirtualClock();
  readonly log: (LogFields & { readonly event: string })[] = [];
  /** The running members, by index. */
  readonly members = new Map<number, FakeMember>();
  usableCores = 2;
  usableMemoryBytes = 64 * 1024 ** 3;
  /** The supervisor has told its monitor so. */
  isStopping = false;
  /** Of the last start. Undefined while it runs. */
  exit: number | undefined;
  #platform = createFakePlatform();

  get record(): MachineRecord | null {
    return readMachine({ read: (path) => this.files.get(path) }, ROOT);
  }

  get running(): number[] {
    return [...this.members.keys()].toSorted();
  }

  get stderr(): string {
    return this.#platform.errText();
  }

  hasDirectory(index: number): boolean {
    return this.files.has(identityOf(index));
  }

  member(index: number): FakeMember {
    const member = this.members.get(index);
    if (member === undefined) throw new Error(`Member ${index} does not run`);
    return member;
  }

  /** Resolves when the first members are spawned, or the command has ended. */
  async start(cores: number | "all", ...flags: string[]): Promise<void> {
    this.exit = undefined;
    this.isStopping = false;
    this.#platform = createFakePlatform();
    const platform = {
      ...this.#platform,
      clock: this.clock,
      usableCores: () => this.usableCores,
      usableMemoryBytes: () => this.usableMemoryBytes,
      openMachineHost: () => Promise.resolve(this.#host()),
    };
    void runCli(["serve", "--cores", String(cores), ...flags], platform).then((code) => {
      this.exit = code;
    });
    while (this.members.size === 0 && this.exit === undefined)
      await new Promise((wake) => setImmediate(wake));
  }

  /** Starts a machine whose members all come up, in a cluster that accepts it. */
  async run(cores: number | "all", ...flags: string[]): Promise<void> {
    await this.start(cores, ...flags);
    for (const index of this.members.keys()) {
      this.listen(index);
      this.member(index).onReport({ kind: "stripes-allowed" });
    }
  }

  listen(index: number): void {
    this.files.set(identityOf(index), new Uint8Array());
    this.member(index).onReport({ kind: "started" });
  }

  async end(index: number, how: number | string): Promise<void> {
    const member = this.member(index);
    this.members.delete(index);
    member.onExit(
      typeof how === "number" ? { code: how, signal: null } : { code: null, signal: how },
    );
    await this.pass(0);
  }

  async signal(name: string): Promise<void> {
    for (const listener of this.#platform.stopListeners) listener(name);
    await this.pass(0);
  }

  /** Lets the members exit cleanly that were asked to. */
  async obey(): Promise<void> {
    for (const [index, { signals }] of this.members) {
      if (signals.includes("SIGTERM")) await this.end(index, 0);
    }
  }

  async stop(): Promise<void> {
    await this.signal("SIGTERM");
    await this.obey();
  }

  pass(ms: number): Promise<void> {
    return this.clock.run(this.clock.monotonicMs() + ms);
  }

  #host(): MachineHost {
    const { files } = this;
    const log = (event: string, fields?: LogFields): void =>
      void this.log.push({ ...fields, event });
    return {
      pid: 1,
      root: ROOT,
      channelDirectory: `${ROOT}/supervisor`,
      logger: { debug: log, info: log, warn: log, error: log },
      files: {
        read: (path) => files.get(path),
        write: (path, bytes) => void files.set(path, bytes),
        exists: (path) => files.has(path),
        remove: (path) => void files.delete(path),
        list: () => [...files.keys()].flatMap((path) => /members\/(\d+)/.exec(path)?.[1] ?? []),
      },
      reserve: () => Promise.resolve(),
      watch: () => Promise.resolve(),
      spawn: (start) => {
        const signals: string[] = [];
        this.members.set(start.index, { ...start, signals });
        return {
          pid: 100 + start.index,
          terminate: () => void signals.push("SIGTERM"),
          kill: () => void signals.push("SIGKILL"),
        };
      },
      noteStopping: () => {
        this.isStopping = true;
      },
      discard: (index) => Promise.resolve(void files.delete(identityOf(index))),
      explained: (error) => error,
      endAsReplaced: () => {
        throw new Error("SIGALRM");
      },
      close: () => Promise.resolve(),
    };
  }
}

function identityOf(index: number): string {
  return `${memberDirectory(ROOT, index)}/identity.json`;
}
