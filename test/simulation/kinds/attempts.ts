/** Sends single HTTP requests to nodes, and hands over the responses in an order that is the same on every runtime. */
import { CATCH_UP_MAX_MS } from "../../../src/cluster/members/pause-detector.ts";
import { urlOf } from "../client-call.ts";
import type { KeyState } from "../key-state.ts";
import type { SimProcess } from "../sim-process.ts";
import type { World } from "../world.ts";

export interface HttpCall {
  readonly method: string;
  /** By default that of the key. */
  readonly path?: string;
  readonly query: readonly string[];
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string;
  /** Called when a node takes the request, which may be hours after it was sent. */
  readonly onTaken?: () => void;
}

export interface Reply {
  readonly response: Response;
  readonly body: string;
  /** Empty unless the response is an error. */
  readonly problem: {
    readonly code?: string;
    readonly reason?: string;
    readonly value?: number;
    readonly index?: number;
    readonly horizonMs?: number;
    readonly indeterminate?: boolean;
  };
}

/** A node must respond within this time after its own deadline, which starts after a paused node's catch-up. */
const GRACE_MS = CATCH_UP_MAX_MS + 1;

export class Attempts {
  readonly #world: World;
  /** By number: the process that has the request. */
  readonly #underWay = new Map<number, SimProcess>();
  #arrived: { readonly number: number; readonly act: () => void }[] = [];
  #sent = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** Requests that a running node has not answered yet. */
  get open(): number {
    return [...this.#underWay.values()].filter(({ alive }) => alive).length;
  }

  /** By then a node that was neither killed nor stalled has responded. */
  get limitMs(): number {
    return this.#world.options.requestTimeoutMs + GRACE_MS;
  }

  /** `onReply` is never called if the node is down or dies. */
  send(id: number, key: KeyState, node: number, call: HttpCall, onReply: (reply: Reply) => void) {
    const { network, trace, nowMs } = this.#world;
    const deliver = (): void => this.#deliver(id, key, node, call, onReply);
    if (network.proxy?.holds("client request", deliver) !== true) deliver();
    else trace.add(nowMs, `op ${id} is held on its way to ${node}`);
  }

  #deliver(
    id: number,
    key: KeyState,
    node: number,
    call: HttpCall,
    onReply: (reply: Reply) => void,
  ) {
    const world = this.#world;
    const { process } = world.node(node);
    const { method, headers, body = null } = call;
    const query = call.query.join("&");
    const what = `op ${id} ${method} ${call.path ?? key.name}?${query} at ${node}`;
    world.trace.add(world.nowMs, `${what} ${Object.keys(headers).join()} ${body ?? ""}`);
    if (process?.alive !== true) return;
    const number = this.#sent++;
    this.#underWay.set(number, process);
    process.afterRunning(this.limitMs, () => {
      if (!this.#underWay.has(number)) return;
      world.violate("honest-responses", `${what} got no response in time`);
    });
    const url = urlOf(node, call.path ?? `/v1/kv/${key.space}/${key.name}`, query);
    const run = async (): Promise<void> => {
      const request = new Request(url, { method, headers, body });
      if (process.node === null) return;
      const response = await world.fetch(process, request);
      const text = await response.text();
      if (!process.alive) return;
      const problem: Reply["problem"] = response.status >= 400 ? JSON.parse(text) : {};
      const told = response.ok ? text : `${problem.code} ${problem.indeterminate ?? ""}`;
      const revision = response.headers.get("gyre-revision") ?? "";
      this.#arrive(number, () => {
        this.#underWay.delete(number);
        world.trace.add(world.nowMs, `${what}: ${response.status} ${told} ${revision}`);
        onReply({ response, body: text, problem });
      });
    };
    process.deliver(() => {
      call.onTaken?.();
      run().catch((error: unknown) => {
        if (process.alive) world.violate("honest-responses", `${what} got no response: ${error}`);
      });
    });
  }

  #arrive(number: number, act: () => void): void {
    if (this.#arrived.push({ number, act }) > 1) return;
    this.#world.clock.afterAllElse(() => {
      const arrived = this.#arrived.sort((a, b) => a.number - b.number);
      this.#arrived = [];
      for (const one of arrived) one.act();
    });
  }
}

/** The node could not do it now. Any other error would be a wrong use, which the clients never make. */
export function isUnavailable({ response }: Reply): boolean {
  return response.status === 503 || response.status === 507;
}

export function isAboveQuota({ options }: World, { problem }: Reply): boolean {
  return options.hasQuotas === true && problem.code === "quota_exceeded";
}

/** Only a missed quorum leaves the outcome open, and it may say that it does not. REQUIRES: one of the two above. */
export function hadNoEffect({ problem }: Reply): boolean {
  return problem.code !== "quorum_not_reached" || problem.indeterminate === false;
}
