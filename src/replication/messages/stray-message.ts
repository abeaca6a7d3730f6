/** Asks a node that is not read for a key what it holds of it (docs/internals/protocol/data-messages.md). */
import {
  boolean,
  count,
  nested,
  nullable,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import type { Minimum } from "../../core/records/session.ts";
import { addressed } from "./data-messages.ts";
import { dataMessage } from "./declaration.ts";
import { contextField } from "./forward-message.ts";

export interface Strays {
  /** False if the node's row is unreadable. */
  readonly isKnown: boolean;
  /** The siblings of its row and its hints. Null if it has neither. */
  readonly minimum: Minimum | null;
}

const MINIMUM = wireStruct<Minimum>({ dots: contextField, goneFromMs: nullable(count) });

export const STRAYS = dataMessage({
  id: 110,
  name: "strays",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  layout: "key-owners",
  showsRows: true,
  request: addressed(wireStruct({})),
  response: wireStruct<Strays>({ isKnown: boolean, minimum: nullable(nested(MINIMUM, 2)) }),
  keysIn: ({ key }) => [key],
});
