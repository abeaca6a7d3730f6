/** What a client tells the limiters and adapters that are made on it, so that they can share what they learn. */
import type { ClientWorld } from "../contract/http.ts";
import type { Scope } from "../transport/scope.ts";

export interface Origin {
  /** A program's wrapper may pass this object on, but change keys or namespaces. It then is not this client. */
  readonly client: object;
  /** The same object for a client, its sessions, and the clients from its `with`. */
  readonly world: ClientWorld;
  readonly scope: Scope;
  /** Names the cluster within the scope. */
  readonly cluster: string;
  /** The only namespace that the client may use, or empty. */
  readonly confinedTo: string;
  /** Lets the client retry its puts and deletes. */
  noteAtomic(namespace: string): void;
}
