import type { KeyRight } from "../../../core/access/permit.ts";
import type { Namespace } from "../kit/catalog.ts";
import type { Route } from "../model/route.ts";
import type { LiveKeys } from "./live-keys.ts";

/** What the parts of the data view share. */
export interface Scope {
  readonly namespace: Namespace;
  readonly route: Route & { readonly prefix: string; readonly split: string };
  readonly live: LiveKeys;
  /** Whether the token has the right for a key, or for all keys with a prefix. */
  readonly may: (right: KeyRight, name: string) => boolean;
}
