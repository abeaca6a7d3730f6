/** The namespace that a benchmark creates for itself, and deletes however the benchmark ends. */

import type { GyreClient } from "../../client/client.ts";
import { failedToConnect, GyreConnectionError, GyreError } from "../../client/contract/errors.ts";
import { bytesToHex } from "../../core/base/bytes.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { createBackoff, isTransient } from "../../program/remote/backoff.ts";
import { certificateFault, explainClientError } from "../../program/remote/client-errors.ts";
import { commandLineFor } from "../../program/remote/command-line.ts";
import { type ConnectionFlags, putJson, sendGet } from "../../program/remote/connection.ts";
import type { NamespaceView } from "../../program/remote/views.ts";

const NAME_RANDOM_BYTES = 6;
const DELETE_RETRY_MS = 15_000;

export function randomName(platform: Platform): string {
  return `bench-${bytesToHex(platform.random.bytes(NAME_RANDOM_BYTES))}`;
}

export class OwnNamespace {
  readonly name: string;
  readonly #platform: Platform;
  readonly #client: GyreClient;
  readonly #target: string;
  readonly #flags: ConnectionFlags;
  #mayExist = false;

  constructor(platform: Platform, client: GyreClient, name: string, flags: ConnectionFlags) {
    this.name = name;
    this.#flags = flags;
    this.#platform = platform;
    this.#client = client;
    this.#target = `/v1/namespaces/${name}`;
  }

  /** What to tell the user if it cannot be deleted. */
  get leftBehind(): string {
    const command = commandLineFor(this.#platform, this.#flags)(`namespace delete ${this.name}`);
    return `The namespace ${this.name} may still exist. To delete it: ${command}`;
  }

  /** Call `delete` afterwards even if this throws. */
  async create(settings: object): Promise<NamespaceView> {
    this.#mayExist = true;
    try {
      return await putJson(this.#client, this.#target, settings);
    } catch (error) {
      this.#mayExist = mayHaveActed(error);
      if (!(error instanceof GyreError) || ![401, 403].includes(error.status)) throw error;
      throw new CliError(
        `The benchmark creates a namespace of its own, which needs an admin token (--token-file, GYRE_TOKEN). ${explainClientError(error)?.message}`,
        { cause: error },
      );
    }
  }

  /** @throws CliError (usage) if the server is of another cluster, or the client's error if it does not respond. */
  async checkAt(server: GyreClient): Promise<void> {
    try {
      await sendGet(server, this.#target);
    } catch (error) {
      if (!isMissing(error)) throw error;
      throw usageError(
        `${error.endpoint} does not know the new namespace ${this.name}: give only connected servers of one cluster in --url`,
      );
    }
  }

  /** Returns whether there was anything to delete. @throws CliError that names the namespace. */
  async delete(): Promise<boolean> {
    if (!this.#mayExist) return false;
    const backoff = createBackoff(this.#platform, DELETE_RETRY_MS);
    const request = { target: this.#target, repeatable: true, accept: [204] };
    for (;;) {
      try {
        await this.#client.send({ ...request, method: "DELETE" });
        return true;
      } catch (error) {
        if (isMissing(error)) return false;
        const mayPass = !(error instanceof GyreError) || isTransient(error.status);
        if (mayPass && (await backoff.pause(error))) continue;
        const why = explainClientError(error) ?? new CliError(String(error));
        throw new CliError(`${why.message}\n${this.leftBehind}`, {
          exitCode: why.exitCode,
          cause: error,
        });
      }
    }
  }
}

function isMissing(error: unknown): error is GyreError {
  return error instanceof GyreError && error.code === "namespace_not_found";
}

function mayHaveActed(error: unknown): boolean {
  if (error instanceof GyreConnectionError)
    return error.maybeSent && !failedToConnect(error) && certificateFault(error) === null;
  return error instanceof GyreError && (error.indeterminate || error.status >= 500);
}
