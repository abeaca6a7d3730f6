/** `gyre watch` as a process, against real nodes. The tests share one cluster, and run in order. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "bun:test";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { gyreCommand, RUNTIMES } from "../support/harness/dev-cluster.ts";
import { ask, until } from "../support/harness/requests.ts";
import { E2E_RUNTIME, ServeCluster } from "../support/harness/serve-cluster.ts";

const cluster = new ServeCluster({ nodes: 3, regions: ["eu"] });

beforeAll(() => cluster.start());
afterAll(() => cluster.close());

function gyre(line: string, token = "") {
  const [program, ...args] = gyreCommand(E2E_RUNTIME);
  const urls = cluster.nodes.map(({ url }) => url).join(",");
  const env = { ...process.env, GYRE_URL: urls, GYRE_TOKEN: token };
  const child = spawn(program, [...args, ...line.split(" ")], { cwd: cluster.directory, env });
  onTestFinished(() => void child.kill("SIGKILL"));
  const output = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const)
    child[name].on("data", (chunk) => {
      output[name] += chunk;
    });
  const ended = once(child, "close").then(([code]) => ({ code, ...output }));
  const prints = (text: string) =>
    until(text, () => (output.stdout + output.stderr).includes(text) || undefined);
  return { child, ended, prints };
}

async function write(key: string, body?: string): Promise<void> {
  const url = `${cluster.node(2).url}/v1/kv/default?key=${encodeURIComponent(key)}`;
  const init = body === undefined ? { method: "DELETE" } : { method: "PUT", body };
  expect((await ask(url, init)).status).toBe(204);
}

test("after Ctrl-C it resumes at another node, and refuses a truncated position", async () => {
  await write("r:old", "1");
  const line = "watch --prefix r: --state --values --resume position";
  const first = gyre(line);
  await first.prints("watching");
  first.child.kill("SIGINT");
  const stdout = expect.stringMatching(/^reset\n(put\tr:old\t1\n)+sync\n/);
  expect(await first.ended).toMatchObject({ code: 0, stdout });

  await write("r:old");
  await write("r:\u001b\n", "2");
  const second = await gyre(`${line} --until-synced --url ${cluster.node(1).url}`).ended;
  const changes = new Set(["delete\tr:old", 'put\t"r:\\u001b\\n"\t2', ""]);
  expect([second.code, new Set(second.stdout.split("\n"))]).toEqual([0, changes]);

  const path = join(cluster.directory, "position");
  writeFileSync(path, readFileSync(path, "utf8").slice(0, 40));
  const stderr = expect.stringContaining("Cannot resume from position");
  expect(await gyre(line).ended).toEqual({ code: 2, stdout: "", stderr });
});

test.each(RUNTIMES)("on %s, Ctrl-C ends it while its pipe is full", async (runtime) => {
  // With its escapes, this one line is longer than any pipe holds.
  await write("long", "\u0001".repeat(250_000));
  const path = join(cluster.directory, `pipe-${runtime}`);
  execFileSync("mkfifo", [path]);
  const [reader, writer] = await Promise.all([open(path, "r"), open(path, "w")]);
  onTestFinished(() => reader.close());
  const [program, ...args] = gyreCommand(runtime);
  args.push("watch", "long", "--state", "--values", "--url", cluster.node(0).url);
  const child = spawn(program, args, { stdio: ["ignore", writer.fd, "ignore"] });
  onTestFinished(() => void child.kill("SIGKILL"));
  const exited = once(child, "exit");
  await writer.close();
  for (const expected of ["reset\n", "put"]) {
    const { buffer } = await reader.read(Buffer.alloc(expected.length), 0, expected.length);
    expect(String(buffer)).toBe(expected);
  }
  child.kill("SIGINT");
  expect(await exited).toEqual([0, null]);
});

test("it outlives its node, and ends quietly when its pipe closes", async () => {
  const watch = gyre("watch flag --values");
  await watch.prints("watching");
  // Frozen, so that only the resumed position can bring the change.
  watch.child.kill("SIGSTOP");
  cluster.node(0).signal("SIGKILL");
  await cluster.node(0).ended;
  await write("flag", "on");
  watch.child.kill("SIGCONT");
  await watch.prints("put\tflag\ton\n");
  await watch.prints("reconnected");
  await once(watch.child.stdout.destroy(), "close");
  await write("flag", "off");
  expect((await watch.ended).code).toBe(0);
});

test("a revoked token ends it with an error", async () => {
  await cluster.restart(0);
  const secret = "--cluster-secret-file cluster-secret";
  const created = await gyre(`token create app --namespace default --allow read ${secret}`).ended;
  const token = created.stdout.trim();
  const watch = gyre("watch flag --beat 1", token);
  await watch.prints("watching");
  expect(await gyre(`token revoke ${token} ${secret}`).ended).toMatchObject({ code: 0 });
  expect(await watch.ended).toMatchObject({ code: 1, stderr: expect.stringContaining("revoked") });
});
