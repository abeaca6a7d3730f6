/**
 * Everything that must pass before a release, besides the gate. Every campaign has a step, some at a reduced size.
 * CONTRIBUTING.md says after which changes to run them at their full size.
 */

import { MUTATIONS } from "../../simulation/planted/mutations.ts";
import { PROFILES } from "../../simulation/profile.ts";
import { PREVIOUS_RELEASE } from "../../support/harness/versions.ts";
import { NEMESES } from "../chaos/nemeses.ts";
import { NEEDS as KUBELET_NEEDS } from "../kubelet/needs.ts";
import { DISK_FOLDER } from "./needs.ts";
import type { Figure, Run, Step } from "./step.ts";

/** Picks a size: the one for a release, or the one of `--small`. */
type Size = <T>(full: T, small: T) => T;

/** Tests skip without these, and here no test may be skipped for lack of a program. */
const UNIT_NEEDS = ["redis-server", "helm", "systemd-analyze", "fish", "zsh", "prlimit"];
const E2E_NEEDS = ["history", "cc", "chromium", "curl", "jq", "openssl", "nginx", "caddy"];
const CHAOS_NEEDS = ["root", "ip"];
/** On half a machine, too few operations succeed under these nemeses for a run to count. */
const STOP_MOST_REQUESTS = ["halves", "kill-two", "kill-all", "mixed"];
const NEMESES_ON_BUN = ["kill-all", "mixed"];
/** The planted bugs are split into this many runs, so that one missed bug does not repeat all. */
const PLANTED_RUNS = 10;
/** On one core, while the recorded seeds still catch their bugs. A search for new seeds takes about as long again. */
const MINUTES_PER_PLANTED_BUG = 0.13;

const passed = (unit: string): Figure => ({ unit, pattern: /^(\d+) passed, \d+ failed$/gm });
const SKIPPED: Figure = { unit: "skipped", pattern: /^(\d+) skipped$/gm };
const WRITES: Figure = { unit: "acknowledged writes", pattern: /(\d+) acknowledged writes,/g };
const CHECKPOINTS: Figure = {
  unit: "background checkpoints",
  pattern: /^(\d+) background checkpoints,/gm,
};
const CHAOS_FIGURES: readonly Figure[] = [
  { unit: "faults injected", pattern: /refused, (\d+) strikes,/g },
  { unit: "acknowledged writes", pattern: /reads, (\d+) writes,/g },
];

/** `line`: the arguments of the npm script, as one types them. */
function npm(name: string, script: string, line: string): Run {
  return { name, command: ["npm", "run", "--silent", script, "--", ...line.trim().split(/ +/)] };
}

const campaign = (name: string, line: string): Run => npm(name, "campaign", line);

/** Steps of scripts/check/test-steps.mjs. */
function suite(...steps: readonly [string, ...string[]]): Run {
  return { name: steps[0], command: ["node", "scripts/check/test.mjs", ...steps] };
}

/** Starts the nodes from the bundle that users run. */
function bundled(run: Run): Run {
  return { ...run, env: { ...run.env, E2E_BUNDLED: "1" } };
}

/** A run for each variant, with a seed of its own. Short runs lose little to an interruption. */
function seeded(line: string, variants: readonly string[]): Run[] {
  return variants.map((variant, index) =>
    bundled(campaign(`seed-${index + 1}`, `${line} ${variant} --seed ${index + 1}`)),
  );
}

function storageSteps(size: Size): Step[] {
  const checkpoints = `--checkpoint-pages 30 --released ${PREVIOUS_RELEASE}`;
  // A round kills one and a half times on average.
  const kills = [
    "--runtime node --nodes 3 --rounds 25",
    "--runtime bun --nodes 1 --rounds 15",
    ...["node", "bun"].map((runtime) => `--runtime ${runtime} --build --rounds 10 ${checkpoints}`),
  ];
  const cuts = [
    "--nodes 1",
    "--large",
    "--failures",
    "--renewal",
    "--nodes 3",
    "--runtime bun",
  ].map((variant) => `--cuts 10 ${variant}`);
  const checkpointCuts = ["node", "bun"].map(
    (runtime) => `--cuts 36 --runtime ${runtime} ${checkpoints} --failing-checkpoints --full-disk`,
  );
  const backupCuts = ["node", "bun"].map(
    (runtime) => `--cuts 15 --runtime ${runtime} --checkpoint-pages 30 --backups`,
  );
  const allCuts = [...cuts, ...checkpointCuts, ...backupCuts, "--cuts 10 --runtime bun --failures"];
  return [
    {
      name: "kills",
      what: "kill -9 under 64 writers: three nodes on Node, one on Bun, and both executables",
      minutes: 8.8,
      needs: ["history"],
      sharesMachine: true,
      runs: seeded("kill", size(kills, [`--nodes 1 --rounds 4 ${checkpoints}`])),
      figures: [
        { unit: "kills", pattern: /: (\d+) kills,/g, goal: size(80, 4) },
        WRITES,
        CHECKPOINTS,
      ],
    },
    {
      name: "power-cuts",
      what: "power cuts under 64 writers, also with large values, failing fsyncs, old databases, small checkpoints, a full disk and backups",
      minutes: 17.5,
      needs: ["cc", "history"],
      sharesMachine: true,
      runs: seeded("power", size(allCuts, [`--cuts 2 ${checkpoints}`])),
      figures: [
        { unit: "power cuts", pattern: /: (\d+) power cuts,/g, goal: size(160, 2) },
        WRITES,
        CHECKPOINTS,
      ],
    },
    {
      name: "corruptions",
      what: "damaged files at one of three replicas",
      minutes: 3.4,
      needs: [],
      sharesMachine: true,
      runs: seeded(`corrupt --trials ${size(10, 1)}`, ["--flips 40", "--flips 0"]),
      figures: [{ unit: "corruptions", pattern: /: (\d+) corruptions of/g }, WRITES],
    },
  ];
}

function simulatorSteps(size: Size): Step[] {
  return [
    {
      name: "fuzz",
      what: "malformed input for each parser, and bugs planted in the parsers",
      minutes: 1.9,
      needs: [],
      sharesMachine: true,
      runs: [
        campaign("inputs", `fuzz --count ${size(25_000, 100)}`),
        ...size([campaign("planted", "fuzz --planted")], []),
      ],
      figures: [passed("targets and planted bugs")],
    },
    {
      name: "client-differential",
      what: "the same calls of the client alone, waiting and in batches, while things fail",
      minutes: 45,
      needs: [],
      sharesMachine: true,
      runs: size([1, 501, 1_001, 1_501], [1]).map((first) =>
        campaign(`from-${first}`, `client-differential --first ${first} --seeds ${size(500, 2)}`),
      ),
      figures: [passed("seeds")],
    },
    {
      name: "founders",
      what: "simulated founding of a cluster under faults",
      minutes: 0.7,
      needs: [],
      sharesMachine: true,
      runs: [
        campaign("random", `sim-founders --seeds ${size(250, 2)}`),
        campaign("slow", `sim-founders --only slow-processor --seeds ${size(10, 1)}`),
      ],
      figures: [passed("seeds")],
    },
    {
      name: "schedules",
      what: "the directed schedules with other delays than in the gate, and crashes at each step of a checkpoint",
      minutes: 12,
      needs: [],
      sharesMachine: true,
      runs: [
        campaign("directed", `sim-directed --first 2 --seeds ${size(2, 1)}`),
        campaign("checkpoints", `sim-checkpoints --combinations ${size(16, 1)}`),
      ],
      figures: [],
    },
    {
      name: "simulator",
      what: `simulated clusters in the profiles ${PROFILES.join(", ")}, and some of them with machines`,
      minutes: 36,
      needs: [],
      runs: [
        ...PROFILES.map((profile) => {
          const isCheap =
            profile.endsWith("smoke") ||
            ["channel", "full-disks", "applications"].includes(profile);
          const seeds = size(isCheap ? 1_000 : 200, 2);
          // The gate runs the first seeds.
          return campaign(profile, `sim --profile ${profile} --first 1001 --seeds ${seeds}`);
        }),
        ...Object.entries({ ring: 30, backup: 20, atomic: 40 }).map(([profile, seeds]) =>
          campaign(
            `${profile}-machines`,
            `sim --profile ${profile} --machines --first 1001 --seeds ${size(seeds, 2)}`,
          ),
        ),
      ],
      figures: [passed("seeds")],
    },
    {
      name: "planted-bugs",
      what: "bugs planted in the store, which the simulator must catch",
      minutes: MUTATIONS.length * MINUTES_PER_PLANTED_BUG,
      needs: [],
      sharesMachine: true,
      runs: Array.from({ length: size(PLANTED_RUNS, 1) }, (_, index) =>
        campaign(
          `from-${index + 1}`,
          `sim-mutants --jobs 1 --first ${index + 1} --every ${size(PLANTED_RUNS, 100)}`,
        ),
      ),
      figures: [{ unit: "caught", pattern: /^(\d+) caught,/gm }],
    },
  ];
}

/** `folder`: where the table of each nemesis's results is written. */
function chaosSteps(size: Size, folder: string): Step[] {
  const seconds = size(60, 15);
  const runsOn = (runtime: string, nemeses: readonly string[]): Run[] =>
    size(nemeses, ["kill"]).map((nemesis) => ({
      ...bundled(
        campaign(
          nemesis,
          `chaos --nemesis ${nemesis} --runtime ${runtime} --seconds ${seconds} --results ${folder}/chaos.jsonl --docs ${folder}/chaos.md`,
        ),
      ),
      isAlone: STOP_MOST_REQUESTS.includes(nemesis),
    }));
  const few = size("", "--nemesis kill");
  return [
    {
      name: "chaos-node",
      what: `six nodes on Node: ${size("every", "one")} nemesis for ${seconds} s`,
      minutes: 42.7,
      needs: CHAOS_NEEDS,
      sharesMachine: true,
      runs: runsOn(
        "node",
        NEMESES.map(({ name }) => name),
      ),
      figures: CHAOS_FIGURES,
    },
    {
      name: "chaos-bun",
      what: `six nodes on Bun: ${size(NEMESES_ON_BUN.join(" and "), "one nemesis")} for ${seconds} s`,
      minutes: 3.2,
      needs: CHAOS_NEEDS,
      runs: runsOn("bun", NEMESES_ON_BUN),
      figures: CHAOS_FIGURES,
    },
    {
      name: "chaos-upgrade",
      what: "mixed faults while three of six nodes run the previous release",
      minutes: 3.4,
      needs: [...CHAOS_NEEDS, "history"],
      sharesMachine: true,
      runs: [
        bundled(
          campaign(
            PREVIOUS_RELEASE,
            `chaos --nemesis mixed --released ${PREVIOUS_RELEASE} --seconds ${seconds}`,
          ),
        ),
      ],
      figures: CHAOS_FIGURES,
    },
    {
      name: "chaos-atomic-watch",
      what: "atomic keys, locks, counters, watches and mirrors under faults, on Node",
      minutes: 21,
      needs: [...CHAOS_NEEDS, "history"],
      sharesMachine: true,
      runs: [
        // Its check of availability allows no request to time out.
        {
          ...campaign("atomic", `chaos-atomic --runtime node --adds ${size(10_000, 100)} ${few}`),
          isAlone: true,
        },
        {
          ...campaign(
            "atomic-mixed",
            `chaos-atomic --released ${PREVIOUS_RELEASE} --adds ${size(10_000, 100)} ${few}`,
          ),
          isAlone: true,
        },
        campaign("watch", `chaos-watch --runtime node --writes ${size(2_000, 100)} ${few}`),
      ].map(bundled),
      figures: [],
    },
    {
      name: "chaos-transactions",
      what: "transfers and unique indexes under faults, and the coordinator's death at each step, on Node and Bun",
      minutes: 11,
      needs: [...CHAOS_NEEDS, "history"],
      sharesMachine: true,
      runs: [
        ...size(["node", "bun"], ["node"]).map((runtime) =>
          campaign(
            runtime,
            `chaos-transactions --runtime ${runtime} --commits ${size(300, 30)} ${few}`,
          ),
        ),
        campaign(
          "mixed",
          `chaos-transactions --released ${PREVIOUS_RELEASE} --commits ${size(300, 30)} ${few}`,
        ),
      ],
      figures: [
        { unit: "coordinator deaths", pattern: /^deaths: (\d+) /gm },
        { unit: "commits under faults", pattern: /^(?:transfers|indexes): (\d+) committed,/gm },
      ],
    },
  ];
}

function suiteSteps(size: Size): Step[] {
  const units = [suite("bun", "coverage"), suite("node"), suite("deno-platform"), suite("layers")];
  const e2e = ["e2e-dev", "e2e-edge", "e2e-alone", "e2e-rest"].map((name) => suite(name));
  return [
    {
      name: "unit-tests",
      what: "all unit tests on Bun, with their coverage, and on Node; all but those of logic on Deno; the checks of the layers",
      minutes: 25,
      needs: UNIT_NEEDS,
      runs: size(units, [suite("node-contract")]),
      figures: [passed("tests"), SKIPPED],
    },
    {
      name: "work",
      what: "the work budget of a put and a get, also with --cores 1, and the client's sizes in its guide",
      minutes: 0.9,
      needs: [],
      runs: [npm("supervised", "work", "--supervised"), npm("size", "size", "--check-guide")],
      figures: [passed("counts")],
    },
    {
      name: "ordinary-user",
      what: "npm test, and the end-to-end tests of file permissions, as a user other than root",
      minutes: 6,
      needs: ["root"],
      runs: [{ name: "once", command: ["node", "test/campaigns/evidence/ordinary-user.ts"] }],
      figures: [passed("tests")],
    },
    {
      name: "e2e-on-bun",
      what: "all end-to-end tests, with nodes on Bun and their data on a real disk",
      minutes: 40,
      needs: [...E2E_NEEDS, "disk"],
      runs: size(e2e, [suite("e2e-dev")]).map((run) => ({
        ...run,
        env: { E2E_RUNTIME: "bun", TMPDIR: DISK_FOLDER },
      })),
      figures: [passed("tests"), SKIPPED],
    },
    {
      name: "conformance",
      what: "third-party clients and hosts, also against machines of two cores",
      minutes: 7.4,
      needs: [],
      runs: [
        campaign("http", `conformance --short ${size("", "--only sdk")}`),
        campaign("cores", `conformance --cores 2 --short ${size("", "--only sdk")}`),
      ].map(bundled),
      figures: [passed("checks")],
    },
    {
      name: "https",
      what: "third-party clients and the listener's tests, over HTTPS",
      minutes: 4.3,
      needs: ["openssl"],
      runs: [
        bundled(campaign("conformance", `conformance --https --short ${size("", "--only sdk")}`)),
        ...size([suite("node-https")], []),
      ],
      figures: [passed("checks")],
    },
  ];
}

function operationSteps(size: Size): Step[] {
  const keys = `--keys ${size(100_000, 1_000)}`;
  const step = (
    name: string,
    what: string,
    minutes: number,
    args: string,
    needs: string[] = [],
  ): Step => ({
    name,
    what,
    minutes,
    needs,
    runs: [bundled(campaign("once", `${name} ${args}`))],
    figures: [],
  });
  return [
    step("s3", "restore points in SeaweedFS", 2.6, keys, ["weed", "age", "age-keygen"]),
    step("upgrade", "a rolling upgrade from the previous release, under load", 2.8, "", [
      "history",
    ]),
    step("peer-tls", "an upgrade encrypts a plaintext cluster, as a capture shows", 5, "", [
      "history",
      "root",
      "ip",
      "tcpdump",
    ]),
    step(
      "resize",
      "three nodes grow to six and shrink to three, under load",
      4.6,
      `${keys} ${size("", "--calm 1")}`,
    ),
    {
      name: "cores",
      what: "machines of the previous release on Node are upgraded, grow to two cores, are killed, and shrink again, under load",
      minutes: 3.1,
      needs: ["history"],
      runs: [bundled(campaign("node", "cores --runtime node"))],
      figures: [WRITES],
    },
    {
      name: "applications",
      what: "default clients and all adapters beside rolling restarts: on Node and Bun, with --cores, during an upgrade, and with reaping",
      // Beside another run, a call can take longer than the 5 s that a stopping node gives it.
      minutes: 21,
      needs: ["history"],
      runs: seeded(
        "applications",
        size(
          [
            "--runtime node",
            "--runtime bun",
            "--runtime node --nodes 3 --cores 2",
            "--runtime bun --nodes 3 --cores 2",
            "--upgrade --restarts 1",
            "--nodes 4 --stories 4 --restarts 1 --reaping",
          ],
          ["--nodes 3 --restarts 1 --calls 100"],
        ),
      ),
      figures: [WRITES],
    },
    step("backup", "a backup during a rebalance, restored and compared", 3.5, keys),
    step("import", "an import from a real Redis, compared key by key", 3, keys, ["redis-server"]),
    step("partition-keys", "one large partition key is repaired, moved and restored", 6, keys),
    step(
      "churn",
      "short-lived data in three regions, whose size must level off",
      27,
      `--minutes ${size(25, 1)}`,
    ),
  ];
}

/** The files of deploy/, with the real programs that read them. */
function deploymentSteps(size: Size): Step[] {
  const step = (name: string, what: string, minutes: number, needs: string[], args = ""): Step => ({
    name,
    what,
    minutes,
    needs,
    runs: [campaign("once", `${name} ${args}`)],
    figures: [],
  });
  return [
    step("monitoring", "the alert rules in Prometheus", 3, ["prometheus", "promtool", "openssl"]),
    step("helm", "the chart at a Kubernetes API server", 5, [
      "helm",
      "kube-apiserver",
      "kubectl",
      "etcd",
      "etcdctl",
      "weed",
    ]),
    step("setup", 'the commands of "Going to production" on three machines', 10, [
      "root",
      "ip",
      "python3",
      "nsenter",
      "setpriv",
    ]),
    step(
      "systemd",
      "the released files under systemd and Docker, in an emulated guest",
      45,
      ["root", "history", "debootstrap", "qemu-system-x86_64", "mkfs.ext4", "ip", "ssh"],
      size("", "--only production"),
    ),
    step(
      "kubelet",
      "the chart and the image under a kubelet, in an emulated guest",
      25,
      KUBELET_NEEDS,
    ),
  ];
}

function measurementSteps(size: Size): Step[] {
  const rounds = size("--rounds 3 --warmup 16", "--seconds 1 --rounds 1 --warmup 1 --keys 1000");
  const keys = size(100_000, 5_000);
  return [
    {
      name: "speed",
      what: "gets and puts of 100 bytes, compared with etcd",
      minutes: 1.7,
      needs: ["etcd"],
      runs: [
        npm("peers", "bench", `peers --stores node,etcd --sizes 100 --skip variants ${rounds}`),
      ],
      figures: [],
    },
    {
      name: "capacity",
      what: `a rebuild, restart, backup, rebalance and restore of ${keys.toLocaleString("en-US")} keys`,
      minutes: 2.4,
      needs: [],
      runs: [
        npm(
          "once",
          "bench",
          `capacity --only rebuild,restart,backup,add,restore --keys ${keys} --times 1`,
        ),
      ],
      figures: [],
    },
  ];
}

/** The runs that share the machine come first, and then the others, both in this order. */
export function stepsOf(isSmall: boolean, folder: string): readonly Step[] {
  const size: Size = (full, small) => (isSmall ? small : full);
  return [
    ...storageSteps(size),
    ...simulatorSteps(size),
    ...suiteSteps(size),
    ...operationSteps(size),
    ...deploymentSteps(size),
    ...chaosSteps(size, folder),
    ...measurementSteps(size),
  ];
}
