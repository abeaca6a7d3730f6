/** While at most one node is impaired, every get and add at another node must succeed at its first attempt. */
import { ask } from "../../../support/harness/requests.ts";
import { ATOMIC, type Scene, type Workload } from "./scene.ts";

const WORKERS = 2;
/** Enough that each node owns some. */
const KEYS = 8;

export class Availability implements Workload {
  readonly #scene: Scene;
  #requests = 0;
  #failed = 0;

  constructor(scene: Scene) {
    this.#scene = scene;
  }

  run(): Promise<unknown> {
    const step = () =>
      this.#scene.health.check(this.#scene.random(), (node) => this.#request(node));
    return this.#scene.workers(WORKERS, 30, () => step);
  }

  check(): Promise<string> {
    if (this.#requests === 0) this.#scene.report("idle", "availability", "no node was healthy");
    return Promise.resolve(
      `availability: ${this.#requests} requests beside a healthy majority, ${this.#failed} failed`,
    );
  }

  async #request(node: number): Promise<void> {
    const scene = this.#scene;
    const key = `available-${scene.below(KEYS)}`;
    const url = `${scene.urls[node]}/v1/kv/${ATOMIC}/${key}`;
    const beganMs = performance.now();
    const isGet = ++this.#requests % 2 === 0;
    // As `gyre/client` sends it. After a pause or a jump of its clock, a node refuses writes without an issue time.
    const headers = { "gyre-write-id": `probe-${this.#requests}.1.${Date.now()}` };
    const failure = await (isGet
      ? ask(url)
      : ask(`${url}?add=1`, { method: "POST", headers })
    ).then(
      ({ status, body }) =>
        status === 200 || (isGet && body.includes('"not_found"')) ? null : `${status} ${body}`,
      (error: Error) => `${error} ${error.cause ?? ""}`,
    );
    if (failure === null) return;
    if (failure.startsWith("503") && scene.health.hasJumpedSince(node, beganMs))
      return scene.excuse("clock jumps forward");
    this.#failed++;
    // The nodes' logs have the time of day, and show whether the machine kept them waiting meanwhile.
    const when = `${new Date().toISOString()}, after ${Math.round(performance.now() - beganMs)} ms`;
    scene.report("availability", key, `${isGet ? "get" : "add"} at ${node}, ${when}: ${failure}`);
  }
}
