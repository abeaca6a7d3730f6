/** What an operator and a client do with the installed chart. Clients run natively, and reach the pods through the Service. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import { until } from "../../support/harness/requests.ts";
import { helmUpgrade, type KubernetesApi, kubectl } from "../kubernetes-api.ts";
import { IMAGE, type Version } from "./images.ts";

export const PODS = ["gyre-0", "gyre-1", "gyre-2"] as const;
const WAIT_SECONDS = 1_200;
const KEYS_PER_WRITE = 20;

export class Operator {
  readonly #api: KubernetesApi;
  /** The executable that is the command `gyre`. */
  readonly #program: string;
  readonly #written = new Map<string, string>();
  #token = "";

  constructor(api: KubernetesApi, program: string) {
    this.#api = api;
    this.#program = program;
  }

  /** Installs or upgrades. Returns when Helm says that the release is ready. */
  helm({ chart, tag }: Version, values: readonly string[]): void {
    const command = helmUpgrade(chart, [`image.repository=${IMAGE}:${tag}`, ...values]);
    this.#api.run([...command, "--reuse-values", "--wait", `--timeout=${WAIT_SECONDS}s`]);
  }

  get(object: string, path: string): string {
    return this.#api.run(kubectl("get", object, "-o", `jsonpath=${path}`));
  }

  exec(pod: string, script: string): string {
    return this.#api.run(kubectl("exec", pod, "--", "bash", "-ec", script)).trim();
  }

  /** With the command of the manual. */
  createToken(): void {
    const create = "gyre token create --cluster-secret-file /secret/cluster-secret";
    this.#token = this.exec(PODS[0], `${create} operator --allow admin`);
  }

  /** Returns when their successors are ready. */
  async deletePods(pods: readonly string[]): Promise<void> {
    this.#api.run(kubectl("delete", "pod", ...pods));
    const ready = kubectl("wait", "pod", ...pods, "--for=condition=Ready", "--timeout=60s");
    const areReady = () => this.#api.attempt(ready).status === 0 || undefined;
    await until(`new pods for ${pods.join()}`, areReady, WAIT_SECONDS * 1_000, 3_000);
  }

  get #url(): string {
    return `http://${this.get("service/gyre", "{.spec.clusterIP}")}:7070`;
  }

  gyre(...words: string[]): string {
    return this.#api.run([this.#program, ...words], {
      GYRE_URL: this.#url,
      GYRE_TOKEN: this.#token,
    });
  }

  /** A request that all three copies must answer. An emulated node may miss its deadline, so a 503 is repeated. */
  #curl(url: string, key: string): string[] {
    return [
      ...["curl", "--fail", "--silent", "--show-error", "--noproxy", "*", "--retry", "6"],
      ...["--oauth2-bearer", this.#token, `${url}/v1/kv/default/${key}?consistency=all`],
    ];
  }

  writeKeys(): void {
    const url = this.#url;
    for (let index = 0; index < KEYS_PER_WRITE; index++) {
      const key = `key-${this.#written.size}`;
      // The first is large enough to get a file of its own.
      const value = randomBytes(index === 0 ? LARGE_VALUE_BYTES : 16).toString("hex");
      this.#api.run([...this.#curl(url, key), "-X", "PUT", "--data-binary", "@-"], {}, value);
      this.#written.set(key, value);
    }
  }

  /** Returns their number. */
  checkKeys(): number {
    const url = this.#url;
    for (const [key, value] of this.#written)
      assert.ok(this.#api.run(this.#curl(url, key)) === value, `${key} has another value`);
    return this.#written.size;
  }
}
