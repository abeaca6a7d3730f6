/**
 * The three-region deployment of compose.yaml without containers: one process per service, with the same options.
 *
 *   node deploy/regions.ts [--data DIR] [--shift PORTS] [--program FILE]
 *
 * Prints a line per node when it is ready, writes an admin token to DIR/operator-token, and prints `cluster ready`.
 * SIGINT or SIGTERM stops all. `--program` is a single executable to run in place of this checkout.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { type PlannedNode, planRegions } from "./regions/plan.ts";

const READY_TIMEOUT_MS = 60_000;
const POLL_MS = 100;
/** Peer ports are the highest ports in use, and start at 8101. */
const SHIFT_MAX = 57_000;
const HERE = import.meta.dirname;

const values = readFlags();

await main(resolve(values.data), Number(values.shift));

function readFlags(): { data: string; shift: string; program?: string } {
  try {
    const { values } = parseArgs({
      options: {
        data: { type: "string", default: "data/regions" },
        shift: { type: "string", default: "0" },
        program: { type: "string" },
      },
    });
    if (!/^\d{1,5}$/.test(values.shift) || Number(values.shift) > SHIFT_MAX)
      throw new Error(`Cannot use --shift ${values.shift}, want a number from 0 to ${SHIFT_MAX}`);
    return values;
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    console.error("Usage: node deploy/regions.ts [--data DIR] [--shift PORTS] [--program FILE]");
    process.exit(2);
  }
}

async function main(directory: string, portShift: number): Promise<void> {
  const nodes = planRegions({
    compose: readFileSync(join(HERE, "compose.yaml"), "utf8"),
    directory,
    secretFile: join(directory, "cluster-secret"),
    portShift,
    variables: process.env,
  });
  // If another process had the port, its responses would hide that the node failed to start.
  const taken = await findTakenPort(nodes);
  if (taken !== undefined) {
    console.error(
      `Cannot start the nodes: port ${taken} is in use. Stop what uses it, or move all ports with --shift 100`,
    );
    process.exitCode = 1;
    return;
  }
  makeSecret(directory);
  const children = nodes.map(start);
  let stopping = false;
  const stop = (): void => {
    stopping = true;
    for (const child of children) child.kill("SIGTERM");
  };
  process.on("SIGINT", stop);
  process.on("SIGTERM", stop);
  const ended = children.map((child, index) => whenEnded(child, nodes[index], () => stopping));
  try {
    const first = await Promise.race([
      Promise.all(nodes.map((node, index) => ready(node, children[index]))).then(() => "ready"),
      Promise.all(ended).then(() => "ended"),
    ]);
    if (!stopping && first === "ready") {
      console.log(`token-file=${makeToken(directory, nodes)}`);
      console.log("cluster ready");
    } else if (!stopping) process.exitCode = 1;
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    process.exitCode = 1;
    stop();
  }
  await Promise.all(ended);
}

async function findTakenPort(nodes: readonly PlannedNode[]): Promise<number | undefined> {
  const ports = nodes.flatMap(({ environment }) =>
    [environment["GYRE_LISTEN"], environment["GYRE_PEER_LISTEN"]].map((address) =>
      Number(address?.split(":").at(-1)),
    ),
  );
  for (const port of ports) if (!(await isFree(port))) return port;
  return undefined;
}

function isFree(port: number): Promise<boolean> {
  return new Promise((done) => {
    const server = createServer();
    server.once("error", () => done(false));
    server.listen({ host: "127.0.0.1", port, exclusive: true }, () => {
      server.close(() => done(true));
    });
  });
}

/** Generates the cluster secret, like the service `secret` in the compose file. */
function makeSecret(directory: string): void {
  mkdirSync(directory, { recursive: true });
  const file = join(directory, "cluster-secret");
  if (!existsSync(file)) {
    writeFileSync(file, `${randomBytes(32).toString("hex")}\n`, { mode: 0o600 });
  }
}

/** Returns the token's file. Unlike containers, these nodes listen on loopback, so they are open until they have one. */
function makeToken(directory: string, [first]: readonly PlannedNode[]): string {
  const file = join(directory, "operator-token");
  if (existsSync(file)) return file;
  const [command, ...args] = gyre("token", "create", "operator", "--allow", "admin");
  const env = {
    ...withoutOptions(),
    GYRE_URL: first?.url,
    GYRE_CLUSTER_SECRET_FILE: join(directory, "cluster-secret"),
  };
  writeFileSync(file, execFileSync(command, args, { env, stdio: "pipe" }), { mode: 0o600 });
  return file;
}

function gyre(...words: string[]): [string, ...string[]] {
  return values.program === undefined
    ? [process.execPath, resolve(HERE, "../runtimes/node.ts"), ...words]
    : [resolve(values.program), ...words];
}

function start(node: PlannedNode): ChildProcess {
  const [command, ...args] = gyre("serve");
  const { GYRE_DATA: data = "." } = node.environment;
  mkdirSync(data, { recursive: true });
  const log = openSync(join(data, "log"), "a");
  // The stdin pipe closes however this process exits, and the node then stops too.
  return spawn(command, args, {
    stdio: ["pipe", log, log],
    env: { ...withoutOptions(), ...node.environment, GYRE_UNTIL_STDIN_CLOSES: "true" },
  });
}

/** Like a container, a node gets its service's options and inherits none from the shell. */
function withoutOptions(): NodeJS.ProcessEnv {
  return Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !name.startsWith("GYRE_")),
  );
}

/** Never rejects. A node that exits is reported and stays down, like a container without a restart policy. */
function whenEnded(
  child: ChildProcess,
  node: PlannedNode | undefined,
  stopping: () => boolean,
): Promise<void> {
  return new Promise((done) => {
    child.once("error", (error) => {
      console.error(`${node?.name} could not start: ${error.message}`);
      process.exitCode = 1;
      done();
    });
    child.once("exit", (code, signal) => {
      if (!stopping())
        console.error(
          `${node?.name} ended with ${code ?? signal}: see ${node?.environment["GYRE_DATA"]}/log`,
        );
      else if (code !== 0) process.exitCode = 1;
      done();
    });
  });
}

async function ready(node: PlannedNode, child: ChildProcess | undefined): Promise<void> {
  const giveUpAt = performance.now() + READY_TIMEOUT_MS;
  while (performance.now() < giveUpAt) {
    const response = await fetch(`${node.url}/readyz`).catch(() => undefined);
    if (response?.ok === true) {
      console.log(
        `node=${node.name} region=${node.region} url=${node.url} pid=${child?.pid} ready`,
      );
      return;
    }
    if (child?.exitCode !== null) throw new Error(`${node.name} ended before it was ready`);
    await new Promise((wake) => setTimeout(wake, POLL_MS));
  }
  throw new Error(`${node.name} is not ready after ${READY_TIMEOUT_MS} ms: see its log`);
}
