/** Everything that must pass before a release, besides the gate. */
import process from "node:process";
import { VERSION } from "../../src/node/node-config.ts";
import { NEMESES } from "../chaos/nemeses.ts";
import { COMMITS } from "../harness/versions.ts";
import { PROFILES } from "../simulation/profile.ts";
import { DISK_FOLDER } from "./needs.ts";
import type { Figure, Run, Step } from "./step.ts";

/** Picks a size: the one for a release, or the one of `--small`. */
type Size = <T>(full: T, small: T) => T;

const RUNTIMES = ["node", "bun"] as const;
/** Tests skip without these, and here no test may be skipped for lack of a program. */
const UNIT_NEEDS = [
  "chromium",
  "redis-server",
  "helm",
  "systemd-analyze",
  "fish",
  "zsh",
  "prlimit",
];
const E2E_NEEDS = [
  "history",
  "cc",
  "chromium",
  "redis-server",
  "curl",
  "jq",
  "openssl",
  "caddy",
  "nginx",
  process.env["NGINX_STREAM_MODULE"] ?? "/usr/lib/nginx/modules/ngx_stream_module.so",
];
const CHAOS_NEEDS = ["root", "ip"];
/** On half a machine, too few operations succeed under these nemeses for a run to count. */
const STOP_MOST_REQUESTS = ["halves", "kill-all", "mixed"];
/** The operational steps that can share the machine. */
const MEASURE_NO_SPEED = ["monitoring", "helm", "partition-keys", "import"];
/** The planted bugs are split into this many runs, so that one missed bug does not repeat all. */
const PLANTED_RUNS = 10;

const passed = (unit: string): Figure => ({ unit, pattern: /^(\d+) passed, \d+ failed$/gm });
const SKIPPED: Figure = { unit: "skipped", pattern: /^(\d+) skipped$/gm };
const WRITES: Figure = { unit: "acknowledged writes", pattern: /(\d+) acknowledged writes,/g };
const CHAOS_FIGURES: readonly Figure[] = [
  { unit: "faults injected", pattern: /refused, (\d+) strikes,/g },
  { unit: "acknowledged writes", pattern: /reads, (\d+) writes,/g },
];

/** `line`: an npm script and its arguments, as one types them. */
function npm(name: string, line: string): Run {
  const [script = "", ...args] = line.trim().split(/ +/);
  return { name, command: ["npm", "run", "--silent", script, "--", ...args] };
}

/** Steps of scripts/test-steps.mjs. */
function suite(...steps: readonly [string, ...string[]]): Run {
  return { name: steps[0], command: ["node", "scripts/test.mjs", ...steps] };
}

/** Starts the nodes from the bundle that users run. */
function bundled(run: Run): Run {
  return { ...run, env: { ...run.env, E2E_BUNDLED: "1" } };
}

/** A run for each variant, with a seed of its own. Short runs lose little to an interruption. */
function seeded(line: string, variants: readonly string[]): Run[] {
  return variants.map((variant, index) =>
    bundled(npm(`seed-${index + 1}`, `${line} ${variant} --seed ${index + 1}`)),
  );
}

function storageSteps(size: Size): Step[] {
  const kills = (nodes: number, rounds: number): string[] =>
    RUNTIMES.map((runtime) => `--runtime ${runtime} --nodes ${nodes} --rounds ${rounds}`);
  const singles = kills(1, 75);
  // After each cut, a run verifies all of its writes so far. So most runs are short.
  const cuts = [
    "--cuts 50 --nodes 1",
    ...["--large", "--failures", "--renewal", "--nodes 3"].map((flags) => `--cuts 10 ${flags}`),
    "--cuts 10 --nodes 3 --runtime bun",
    ...Array.from({ length: 10 }, (_, index) => `--cuts 10 --runtime ${RUNTIMES[index % 2]}`),
  ];
  return [
    {
      name: "kills",
      what: "kill -9 under 64 writers: one node and three, on Node and Bun",
      minutes: 46,
      needs: [],
      sharesMachine: true,
      // A round kills one and a half times on average.
      runs: seeded(
        "e2e:kill",
        size([...kills(3, 50), ...singles, ...singles, ...singles, ...singles], kills(1, 2)),
      ),
      figures: [{ unit: "kills", pattern: /: (\d+) kills,/g, goal: size(1_000, 4) }, WRITES],
    },
    {
      name: "power-cuts",
      what: "power cuts under 64 writers, also with large values, failing fsyncs and old databases",
      minutes: 25,
      needs: ["cc"],
      sharesMachine: true,
      runs: seeded("campaign:power", size(cuts, ["--cuts 2"])),
      figures: [
        { unit: "power cuts", pattern: /: (\d+) power cuts,/g, goal: size(200, 2) },
        WRITES,
      ],
    },
    {
      name: "corruptions",
      what: "damaged files at one of three replicas",
      minutes: 8,
      needs: [],
      sharesMachine: true,
      runs: seeded(`campaign:corrupt --trials ${size(40, 1)}`, ["--flips 40", "--flips 0"]),
      figures: [{ unit: "corruptions", pattern: /: (\d+) corruptions of/g }, WRITES],
    },
  ];
}

function simulatorSteps(size: Size): Step[] {
  return [
    {
      name: "fuzz",
      what: "malformed input for each parser, and bugs planted in the parsers",
      minutes: 3,
      needs: [],
      sharesMachine: true,
      runs: [
        npm("inputs", `fuzz --count ${size(100_000, 100)}`),
        ...size([npm("planted", "fuzz --planted")], []),
      ],
      figures: [passed("targets and planted bugs")],
    },
    {
      name: "founders",
      what: "simulated founding of a cluster under faults",
      minutes: 3,
      needs: [],
      sharesMachine: true,
      runs: [npm("random", `sim:founders --seeds ${size(1_000, 2)}`)],
      figures: [passed("seeds")],
    },
    {
      name: "simulator",
      what: `simulated clusters in the profiles ${PROFILES.join(", ")}`,
      minutes: 16,
      needs: [],
      runs: PROFILES.map((profile) => {
        const seeds = size(profile.endsWith("smoke") ? 1_000 : 200, 2);
        // The gate runs the first seeds.
        return npm(profile, `sim --profile ${profile} --first 1001 --seeds ${seeds}`);
      }),
      figures: [passed("seeds")],
    },
    {
      name: "planted-bugs",
      what: "bugs planted in the store, which the simulator must catch",
      minutes: 18,
      needs: [],
      sharesMachine: true,
      runs: Array.from({ length: size(PLANTED_RUNS, 1) }, (_, index) =>
        npm(
          `from-${index + 1}`,
          `sim:mutants --jobs 1 --first ${index + 1} --every ${size(PLANTED_RUNS, 100)}`,
        ),
      ),
      figures: [{ unit: "caught", pattern: /^(\d+) caught,/gm }],
    },
  ];
}

/** `folder`: where the table of each nemesis's results is written. */
function chaosSteps(size: Size, folder: string): Step[] {
  const seconds = size(60, 15);
  const nemeses = size(
    NEMESES.map(({ name }) => name),
    ["kill"],
  );
  const each = RUNTIMES.map(
    (runtime): Step => ({
      name: `chaos-${runtime}`,
      what: `six nodes on ${runtime === "node" ? "Node" : "Bun"}: ${size("every", "one")} nemesis for ${seconds} s`,
      minutes: 22,
      needs: CHAOS_NEEDS,
      sharesMachine: true,
      runs: nemeses.map((nemesis) => ({
        ...bundled(
          npm(
            nemesis,
            `chaos --nemesis ${nemesis} --runtime ${runtime} --seconds ${seconds} --results ${folder}/chaos.jsonl --docs ${folder}/chaos.md`,
          ),
        ),
        isAlone: STOP_MOST_REQUESTS.includes(nemesis),
      })),
      figures: CHAOS_FIGURES,
    }),
  );
  const few = size("", "--nemesis kill");
  return [
    ...each,
    {
      name: "chaos-upgrade",
      what: "mixed faults while three of six nodes run an older version",
      minutes: 7,
      needs: [...CHAOS_NEEDS, "history"],
      sharesMachine: true,
      runs: Object.keys(COMMITS)
        .slice(size(0, -1))
        .map((version) =>
          bundled(npm(version, `chaos --nemesis mixed --released ${version} --seconds ${seconds}`)),
        ),
      figures: CHAOS_FIGURES,
    },
    {
      name: "chaos-atomic-watch",
      what: "atomic keys, locks, counters, watches and mirrors under faults, on Node and Bun",
      minutes: 26,
      needs: CHAOS_NEEDS,
      runs: RUNTIMES.flatMap((runtime) => [
        npm(
          `atomic-${runtime}`,
          `chaos:atomic --runtime ${runtime} --adds ${size(10_000, 100)} ${few}`,
        ),
        npm(
          `watch-${runtime}`,
          `chaos:watch --runtime ${runtime} --writes ${size(2_000, 100)} ${few}`,
        ),
      ]).map(bundled),
      figures: [],
    },
  ];
}

function suiteSteps(size: Size): Step[] {
  const units = [suite("bun", "coverage"), suite("node"), suite("deno-rest")];
  const e2e = [
    suite("e2e-client"),
    suite("e2e-alone"),
    suite("e2e-rest-all"),
    suite("e2e-upgrade"),
  ];
  return [
    {
      name: "unit-tests",
      what: "all unit tests on Bun, with their coverage, and on Node; those of platform APIs on Deno",
      minutes: 14,
      needs: UNIT_NEEDS,
      runs: size(units, [suite("node-quick")]),
      figures: [passed("tests"), SKIPPED],
    },
    {
      name: "e2e-on-disk",
      what: "all end-to-end tests, with their data on a real disk",
      minutes: 27,
      needs: [...E2E_NEEDS, "disk"],
      runs: size(e2e, [suite("e2e-quick")]).map((run) => ({
        ...run,
        env: { TMPDIR: DISK_FOLDER },
      })),
      figures: [passed("tests"), SKIPPED],
    },
    {
      name: "conformance",
      what: "third-party clients and hosts",
      minutes: 8,
      needs: [],
      runs: [bundled(npm("http", `conformance ${size("", "--short --only sdk")}`))],
      figures: [passed("checks")],
    },
    {
      name: "https",
      what: "third-party clients and the listener's tests, over HTTPS",
      minutes: 6,
      needs: ["openssl"],
      runs: [
        bundled(npm("conformance", `conformance --https --short ${size("", "--only sdk")}`)),
        ...size([suite("node-https")], []),
      ],
      figures: [passed("checks")],
    },
  ];
}

function operationSteps(size: Size): Step[] {
  const keys = (full: number): string => `--keys ${size(full, 1_000)}`;
  const step = (
    name: string,
    what: string,
    minutes: number,
    args = "",
    needs: string[] = [],
  ): Step => ({
    name,
    what,
    minutes,
    needs,
    ...(MEASURE_NO_SPEED.includes(name) && { sharesMachine: true }),
    runs: [bundled(npm("once", `e2e:${name} ${args}`))],
    figures: [],
  });
  return [
    step("monitoring", "the alert rules and the dashboard in Prometheus", 13, "", [
      "prometheus",
      "promtool",
      "openssl",
    ]),
    step("s3", "restore points in SeaweedFS", 7, keys(200_000), ["weed", "age", "age-keygen"]),
    step("helm", "the chart at a Kubernetes API server", 4, "", [
      "helm",
      "kube-apiserver",
      "kubectl",
      "etcd",
      "weed",
    ]),
    step("setup", "the production guide on three machines", 3, "", [
      "root",
      "ip",
      "python3",
      "nsenter",
      "setpriv",
    ]),
    step(
      "systemd",
      "data disks, reboots, upgrades and the image under a real systemd",
      50,
      size("", "--only convert"),
      ["root", "history", "debootstrap", "qemu-system-x86_64", "mkfs.ext4", "ip", "ssh"],
    ),
    step(
      "upgrade",
      "a rolling upgrade from each older version, under load",
      19,
      size("", "--from 0.5.0"),
      ["history"],
    ),
    step(
      "resize",
      "three nodes grow to six and shrink to three, under load",
      17,
      `${keys(200_000)} ${size("", "--calm 1")}`,
    ),
    step(
      "churn",
      "short-lived data in three distant regions stops growing",
      27,
      size("", "--minutes 18"),
    ),
    step("backup", "a backup during a rebalance, restored and compared", 11, keys(200_000)),
    step(
      "partition-keys",
      "one large partition key through repair, rebalance and restore",
      5,
      keys(100_000),
    ),
    step("import", "an import from Redis, compared", 2, keys(100_000), ["redis-server"]),
    step("packages", "Debian's package index, stored while nodes are killed", 4, "", ["apt-cache"]),
  ];
}

/** For `--small`: the least that shows that each benchmark still works. Their figures mean nothing at this size. */
const BENCHMARKS = [
  "bench --runtime node --seconds 1 --rounds 1 --warmup 1 --many 20000 --few 10000",
  "bench:anti-entropy --keys 10000 --differences 10 --missed 1000",
  "bench:atomic --stores gyre --seconds 1 --rounds 1 --warmup 1",
  "bench:backup-memory --keys 2000",
  "bench:bulk --seconds 1 --rounds 1 --keys 10000",
  "bench:cold --setups one --keys 30000 --seconds 1",
  "bench:disk --stores node --only all-slow --seconds 1",
  "bench:gray --stores node --only frozen --seconds 1",
  "bench:half-load-kill --seconds 1",
  "bench:large --runtime node --values 4 --mib 2 --alone 1",
  "bench:libraries --rounds 1 --warmup 1",
  "bench:overload --stores node --only puts-3x --seconds 2",
  "bench:paused --pauses 1",
  "bench:peers --stores node,etcd --seconds 1 --rounds 1 --warmup 1 --keys 1000",
  "bench:regions --stores gyre --only single --rounds 1",
  "bench:scale --sizes 3 --warmup 1 --rounds 1",
  "bench:start --runtime node --starts usual --rounds 1 --steady 1",
  "bench:thread-pool --hashes 2",
  "bench:watch --stores gyre --watchers 100 --events 1 --seconds 1 --rounds 1 --warmup 1",
];

/** At full size a benchmark has its defaults, or these arguments of docs/development/benchmarks.md. */
const PUBLISHED_ARGUMENTS: Readonly<Record<string, string>> = {
  bench: "--only million --runtime node --warmup 8",
  "bench:bulk": "--only puts,gets,coalescing,import --rounds 2",
  "bench:disk": "--stores node,etcd",
  "bench:gray": "--stores node,etcd",
  "bench:peers": "--stores node,etcd --rounds 3 --warmup 16",
  "bench:start": "--rounds 2 --steady 15 --starts usual,cold,long",
  "bench:watch": "--warmup 15 --rounds 3",
};

function benchmarkStep(size: Size): Step {
  return {
    name: "benchmarks",
    what: size("each benchmark at full size", "a second of each benchmark"),
    minutes: 105,
    needs: ["history", "cc", "etcd", "strace"],
    isFirst: true,
    runs: BENCHMARKS.map((small) => {
      const [script = ""] = small.split(" ");
      const full = `${script} ${PUBLISHED_ARGUMENTS[script] ?? ""}`;
      return npm(script.replace("bench:", ""), size(full, small));
    }),
    figures: [],
  };
}

/** As one run, `bench:capacity` would exceed a run's timeout, and as one step that of a weekly job. */
function capacitySteps(size: Size): Step[] {
  const args = size(`--filled .cache/capacity-${VERSION}`, "--keys 5000 --times 1");
  const step = (name: string, what: string, minutes: number, runs: string[]): Step => ({
    name,
    what: `${what} of ${size("one and ten million", "5,000")} keys`,
    minutes,
    needs: ["cc"],
    isFirst: true,
    runs: runs.map((only) => npm(only.replace(",", "-"), `bench:capacity --only ${only} ${args}`)),
    figures: [],
  });
  const phases = [...size(["cold,far"], []), "rebuild,restart", "backup,add"];
  return [
    step("capacity", "a rebuild, restart, backup and rebalance", 140, phases),
    step("capacity-restore", "a restore", 110, ["restore"]),
  ];
}

/** After the benchmarks come the steps that share the machine, and then the others in this order. */
export function stepsOf(isSmall: boolean, folder: string): readonly Step[] {
  const size: Size = (full, small) => (isSmall ? small : full);
  return [
    benchmarkStep(size),
    ...capacitySteps(size),
    ...storageSteps(size),
    ...simulatorSteps(size),
    ...suiteSteps(size),
    ...operationSteps(size),
    ...chaosSteps(size, folder),
  ];
}
