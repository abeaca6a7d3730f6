/** A real etcd and Kubernetes API server, and the `kubectl` and `helm` of an operator who has all rights there. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { generateKeyPairSync, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { freePorts } from "../support/harness/ports.ts";
import { startServer } from "./third-party.ts";

export const SERVICE_RANGE = "10.96.0.0/24";

interface Place {
  /** Holds the servers' files, and is the operator's home. */
  readonly directory: string;
  /** The API server listens only here. */
  readonly address: string;
  /** The words that run a command where that address is, if not on this machine's own network. */
  readonly enter?: readonly string[];
  /** The servers stop by themselves after this time. */
  readonly lifeSeconds?: number;
}

export const kubectl = (...args: string[]): string[] => ["kubectl", "-n", "shop", ...args];

/** Installs or upgrades the release `gyre`. Each value is an argument of `--set`. */
export const helmUpgrade = (chart: string, values: readonly string[]): string[] => [
  ...["helm", "upgrade", "--install", "gyre", chart, "-n", "shop", "--create-namespace"],
  ...values.flatMap((value) => ["--set", value]),
];

export class KubernetesApi {
  readonly kubeconfig: string;
  readonly #place: Place;
  readonly #stops: (() => Promise<void>)[] = [];

  constructor(place: Place) {
    this.#place = place;
    this.kubeconfig = join(place.directory, "kubeconfig");
  }

  attempt(command: readonly string[], more: object = {}, input = "") {
    const { directory, enter = [] } = this.#place;
    const env = { ...process.env, KUBECONFIG: this.kubeconfig, HOME: directory, ...more };
    const [program = "", ...args] = [...enter, ...command];
    const { status, stdout, stderr } = spawnSync(program, args, { env, input, encoding: "utf8" });
    return { status, stdout, stderr };
  }

  /** Returns stdout. @throws AssertionError if the command fails. */
  run(command: readonly string[], more?: object, input?: string): string {
    const { status, stdout, stderr } = this.attempt(command, more, input);
    assert.equal(status, 0, `${command.join(" ")}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Starts a server beside the API server, and waits until the command `probe` succeeds. */
  async serve(command: readonly string[], probe: readonly string[]): Promise<void> {
    const { directory, enter = [], lifeSeconds } = this.#place;
    const isReady = () => this.attempt(probe).status === 0;
    this.#stops.push(await startServer([...enter, ...command], directory, isReady, lifeSeconds));
  }

  async start(): Promise<void> {
    const { directory, address } = this.#place;
    const at = (name: string): string => join(directory, name);
    const [client, peer, port] = await freePorts(3);
    const etcd = `http://127.0.0.1:${client}`;
    const flags = [`--listen-client-urls=${etcd}`, `--advertise-client-urls=${etcd}`];
    await this.serve(
      ["etcd", ...flags, `--listen-peer-urls=http://127.0.0.1:${peer}`],
      ["etcdctl", `--endpoints=${etcd}`, "endpoint", "health"],
    );
    const token = randomBytes(16).toString("hex");
    writeFileSync(at("tokens.csv"), `${token},operator,1,system:masters\n`);
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    writeFileSync(at("key.pem"), privateKey.export({ type: "pkcs1", format: "pem" }));
    const cluster = {
      server: `https://${address}:${port}`,
      "certificate-authority": at("apiserver.crt"),
    };
    const config = {
      clusters: [{ name: "a", cluster }],
      users: [{ name: "a", user: { token } }],
      contexts: [{ name: "a", context: { cluster: "a", user: "a" } }],
      "current-context": "a",
    };
    writeFileSync(this.kubeconfig, JSON.stringify(config), { mode: 0o600 });
    const server = [
      ...["kube-apiserver", `--etcd-servers=${etcd}`, "--cert-dir=."],
      ...[`--bind-address=${address}`, `--advertise-address=${address}`, `--secure-port=${port}`],
      ...["--endpoint-reconciler-type=none", `--service-cluster-ip-range=${SERVICE_RANGE}`],
      ...["--service-account-key-file=key.pem", "--service-account-signing-key-file=key.pem"],
      ...[`--service-account-issuer=https://${address}`, "--token-auth-file=tokens.csv"],
      "--kubelet-preferred-address-types=InternalIP",
    ];
    await this.serve(server, ["kubectl", "get", "--raw", "/readyz"]);
  }

  async stop(): Promise<void> {
    for (const stop of this.#stops.splice(0).reverse()) await stop();
  }
}
