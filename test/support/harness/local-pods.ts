/** Runs the pods of a StatefulSet named `gyre` as local processes, with local ports in place of pod names. */
import { join, resolve } from "node:path";
import process from "node:process";
import type { Pod } from "../../unit/deploy/kubernetes-pods.ts";
import { freePorts } from "./ports.ts";
import { ServeNode } from "./serve-node.ts";

const BIN = resolve(import.meta.dirname, "../../../node_modules/.bin");
const PORTS = ["7070", "7071", "7072"];

export class LocalPods {
  readonly #ports: readonly number[];
  readonly #directory: string;

  /** `directory` gets the volumes. Programs in its folder `bin` come first on the pods' PATH. */
  static async create(podsMax: number, directory: string): Promise<LocalPods> {
    return new LocalPods(await freePorts(podsMax * PORTS.length), directory);
  }

  constructor(ports: readonly number[], directory: string) {
    this.#ports = ports;
    this.#directory = directory;
  }

  get path(): string {
    return `${this.#directory}/bin:${BIN}:${process.env["PATH"]}`;
  }

  /** Maps addresses such as `gyre-1.gyre-nodes:7071` to local ones. `0.0.0.0` and the Service `gyre` are `self`. */
  here(value: string, self: string): string {
    return value.replaceAll(/([\w.-]+):(707\d)/g, (_, host: string, port: string) => {
      const name = host === "0.0.0.0" || host === "gyre" ? self : host.split(".")[0];
      const pod = Number(name?.split("-")[1]);
      return `127.0.0.1:${this.#ports[pod * PORTS.length + PORTS.indexOf(port)]}`;
    });
  }

  start({ name, container, environment }: Pod, more: Record<string, string>): ServeNode {
    const given = Object.entries({ ...environment, ...more });
    const url = `http://${this.here("0.0.0.0:7070", name)}`;
    return new ServeNode(name, url, [...container.command, ...container.args], [], {
      ...Object.fromEntries(given.map(([key, value]) => [key, this.here(value, name)])),
      PATH: this.path,
      GYRE_DATA: join(this.#directory, name),
      GYRE_UNTIL_STDIN_CLOSES: "true",
    });
  }
}
