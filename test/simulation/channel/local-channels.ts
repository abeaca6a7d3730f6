/** The local channels of a world: the real protocol over simulated sockets, and the members' client listeners. */
import type { Logger } from "../../../src/env/logger.ts";
import { ChannelEnd } from "../../../src/machine/channel/channel-end.ts";
import { FRAME, FrameReader } from "../../../src/machine/channel/frames.ts";
import type { GyreNode } from "../../../src/node.ts";
import { CHANNEL_CALL } from "../../../src/service/machine/machine-messages.ts";
import type { RelayedWrites } from "../checkers/relayed-writes.ts";
import type { ChannelOptions } from "../options.ts";
import { type SeededRandom, streamOf } from "../seeded-random.ts";
import type { SimNode } from "../sim-node.ts";
import type { SimProcess } from "../sim-process.ts";
import { drawArrival, received } from "./arriving-bodies.ts";
import type { World } from "./channel-world.ts";
import { Homes } from "./homes.ts";
import { type Member, SimSocket, type SocketParts } from "./sim-socket.ts";
import { watchWrites } from "./watch-writes.ts";

export const PASSING_STEPS = [
  "body arriving",
  "request written",
  "request read",
  "response written",
] as const;
export type PassingStep = (typeof PASSING_STEPS)[number];

/** As runtimes/startup/channel-sockets.ts dials. */
const REDIAL_MS = 100;
const PASSING_CALLS = new Set<number>([CHANNEL_CALL.request, CHANNEL_CALL.operation]);

export class LocalChannels {
  readonly homes: Homes;
  readonly writes: RelayedWrites;
  /** Called at each step of a request that is passed, with the members that it concerns. */
  onStep: (step: PassingStep, members: readonly SimProcess[]) => void = () => undefined;
  readonly #world: World;
  readonly #options: ChannelOptions;
  readonly #random: SeededRandom;
  readonly #parts: SocketParts;
  /** Those that run, by the index of their node. */
  readonly #members = new Map<number, Member & { readonly sockets: SimSocket[] }>();
  /** The calls that pass work and have no response yet. */
  readonly #calls = new Set<string>();

  constructor(world: World, options: ChannelOptions) {
    this.#world = world;
    this.#options = options;
    this.#random = streamOf(world.options.seed, "local sockets");
    this.homes = new Homes(world);
    this.writes = watchWrites(world, this.homes);
    this.#parts = {
      clock: world.clock,
      random: this.#random,
      delayMs: options.delayMs,
      onBytes: (step, from, to, bytes) => this.#follow(step, from.process, to.process, bytes),
    };
  }

  /** The end for a process that is starting. Undefined if it is alone on its machine. */
  open(node: SimNode, process: SimProcess, logger: Logger): ChannelEnd | undefined {
    const { stripe: index = 0, cores: count = 1 } = node.supervision ?? {};
    if (count === 1) return undefined;
    const end = new ChannelEnd({ index, count, nodeId: node.id, clock: process.clock, logger });
    const member = { process, end, sockets: [] as SimSocket[] };
    for (const other of node.machine.nodes.flatMap((one) => this.#members.get(one.index) ?? [])) {
      // The member with the higher index dials: at its start, and then at intervals.
      const delayMs = other.end.index < index ? 0 : this.#random.between(0, REDIAL_MS);
      this.#world.clock.after(delayMs, () => {
        if (!process.alive || !other.process.alive) return;
        const socket = new SimSocket(this.#parts, member, other);
        for (const { sockets } of [member, other]) sockets.push(socket);
      });
    }
    this.#members.set(node.index, member);
    this.homes.follow(process);
    return end;
  }

  /** Undefined unless the node runs, and has other members on its machine. */
  endOf({ index }: SimNode): ChannelEnd | undefined {
    return this.#members.get(index)?.end;
  }

  crashed({ index }: SimNode): void {
    const member = this.#members.get(index);
    if (member === undefined) return;
    this.#members.delete(index);
    for (const socket of member.sockets) socket.closeFor(member.process);
  }

  /** Hands a client's request to the process, with a body that may be still arriving. */
  async fetch(process: SimProcess, sent: Request): Promise<Response> {
    const world = this.#world;
    const node = process.node as GyreNode;
    const connection = world.overload.connection();
    if (sent.body === null) return await node.fetch(sent, connection);
    const body = new Uint8Array(await sent.arrayBuffer());
    // Runtimes need different numbers of promise jobs for that, so the request goes on in an event of its own.
    await new Promise<void>((resolve) => process.clock.after(0, resolve));
    const random = this.#random;
    const arrival = body.length === 0 ? "whole" : drawArrival(random, this.#options.arriving);
    world.count(`body ${arrival}`);
    const { request, info } = received(sent, body, { arrival, random, process });
    if (arrival !== "whole") this.onStep("body arriving", this.#processesBeside(process));
    return await node.fetch(request, { ...connection, ...info });
  }

  #processesBeside({ index }: SimProcess): SimProcess[] {
    const { nodes } = this.#world.node(index).machine;
    return nodes.flatMap((node) => this.#members.get(node.index)?.process ?? []);
  }

  #follow(step: "written" | "read", from: SimProcess, to: SimProcess, bytes: Uint8Array): void {
    const world = this.#world;
    const steps: PassingStep[] = [];
    new FrameReader(({ type, kind, id, payload }) => {
      // Without its length: runtimes add different headers to a request.
      world.trace.add(world.nowMs, `frame ${id} of type ${type} ${from.index}>${to.index} ${step}`);
      if (type === FRAME.request && PASSING_CALLS.has(kind)) {
        this.#calls.add(`${from.index}>${to.index} ${id}`);
        steps.push(`request ${step}`);
        if (step === "written") world.count(`passed call of kind ${kind}`);
      } else if (type === FRAME.part && step === "written") world.count("passed part");
      else if (type === FRAME.response && step === "written") {
        if (!this.#calls.delete(`${to.index}>${from.index} ${id}`)) return;
        steps.push("response written");
        if (payload.length === 0) world.count("passed call declined");
      }
    }).push(bytes);
    for (const one of steps) this.onStep(one, [from, to]);
  }
}
