/** The programs that the kill loop and the power cuts start, and the options with which both choose them. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import process from "node:process";
import { gyreCommand, type Runtime } from "../support/harness/dev-cluster.ts";
import { type ReleasedProgram, takeReleased } from "../support/harness/released-program.ts";
import type { ServeCluster } from "../support/harness/serve-cluster.ts";
import { PREVIOUS_RELEASE } from "../support/harness/versions.ts";

/** The release opens what the first crash left, and then what one in this many did. It is prime to the other cycles. */
const CRASHES_PER_RELEASED = 7;

export interface ProgramOptions {
  readonly runtime?: Runtime;
  /** A single executable, to run instead of these sources. */
  readonly executable?: string | undefined;
  /** Builds the executable of `runtime`, and runs that. */
  readonly build?: boolean;
  /** A version that must open what some of the crashes leave. */
  readonly released?: string | undefined;
  /** A checkpoint is due at this many pages of the log. The rounds are then short, since each has many. */
  readonly checkpointPages?: number | undefined;
}

export const PROGRAM_FLAGS = {
  executable: { type: "text", hint: "FILE", description: "Run this single executable" },
  build: { type: "flag", description: "Build the runtime's single executable, and run that" },
  released: {
    type: "text",
    hint: PREVIOUS_RELEASE,
    description: "The previous release, which opens what some of the crashes leave",
  },
  "checkpoint-pages": {
    type: "count",
    description: "Checkpoint after this many pages, in short rounds",
  },
} as const;

export class CrashPrograms {
  /** For the nodes. Variables, because the release may not know the flags. */
  readonly environment: Readonly<Record<string, string>>;
  /** How often the release has opened what a crash left. */
  releasedStarts = 0;
  readonly #directory = mkdtempSync(join(tmpdir(), "gyre-programs-"));
  readonly #runtime: Runtime;
  readonly #own: readonly string[];
  readonly #released: ReleasedProgram | null = null;
  #isReleasedOn = false;

  /** @throws Error if the executable cannot be built, or the release is not in the git history. */
  constructor({ runtime = "node", executable, build, released, checkpointPages }: ProgramOptions) {
    this.#runtime = runtime;
    this.environment = {
      ...(checkpointPages !== undefined && { GYRE_CHECKPOINT_PAGES: String(checkpointPages) }),
      // A node can go back only until the cluster version has risen.
      ...(released !== undefined && { GYRE_HOLD_CLUSTER_VERSION: "true" }),
    };
    try {
      if (build && executable !== undefined)
        throw new Error("Give --executable or --build, not both");
      const file = build ? this.#build() : executable;
      this.#own = file === undefined ? gyreCommand(runtime) : [resolve(file)];
      this.#released = released === undefined ? null : takeReleased(released);
      if (released !== undefined && this.#released === null)
        throw new Error(`Cannot take ${released} from the git history`);
    } catch (error) {
      this.remove();
      throw error;
    }
  }

  #build(): string {
    if (this.#runtime === "deno") throw new Error("There is no executable for Deno");
    const file = join(this.#directory, `gyre-campaign-${this.#runtime}`);
    const script = join(import.meta.dirname, `../../scripts/build/${this.#runtime}.ts`);
    execFileSync(process.execPath, [script, file], { stdio: "inherit" });
    return file;
  }

  /** For ServeClusterOptions.program. */
  readonly command = (): readonly string[] =>
    this.#released !== null && this.#isReleasedOn
      ? this.#released.command(this.#runtime)
      : this.#own;

  isReleasedDue(round: number): boolean {
    return this.#released !== null && round % CRASHES_PER_RELEASED === 1;
  }

  /** The nodes that `start` starts run the release. */
  async startReleased(start: () => Promise<unknown>): Promise<void> {
    this.#isReleasedOn = true;
    try {
      await start();
      this.releasedStarts++;
    } finally {
      this.#isReleasedOn = false;
    }
  }

  remove(): void {
    this.#released?.remove();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

/** A node that mistakes a torn log for damage may lose nothing, but rebuilds for no reason. It keeps the evidence. */
export function checkUndamaged(cluster: ServeCluster): void {
  for (const index of cluster.nodes.keys()) {
    const evidence = readdirSync(cluster.dataOf(index)).find((name) => name.includes(".damaged-"));
    if (evidence !== undefined)
      throw new Error(`Node ${index} took a crash for damage: ${evidence}`);
  }
}
