/** The messages that free expired values (docs/internals/protocol/reaping.md). */
import {
  boolean,
  bytes,
  exactBytes,
  flat,
  int,
  list,
  noFields,
  single,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { KEY_BYTES_MAX, REAP_KEYS_MAX } from "../../core/base/limits.ts";
import { DIGEST_BYTES } from "../../storage/contract/row-digest.ts";
import { dataMessage } from "../messages/declaration.ts";

/** A row as the shard's first owner holds it. */
export interface ExpiredRow {
  readonly keyBytes: Uint8Array;
  readonly digest: Uint8Array;
}

export interface FreeMessage {
  readonly layoutVersion: number;
  readonly namespace: number;
  readonly rows: readonly ExpiredRow[];
}

/** The response says for each row whether the owner agrees. */
export const FREE_ASK = dataMessage({
  id: 90,
  name: "freeAsk",
  onDiskFull: "nothing-stored",
  layout: "own-version",
  showsRows: true,
  request: wireStruct<FreeMessage>({
    layoutVersion: int(1),
    namespace: int(1, 0xffff_ffff),
    rows: flat<ExpiredRow>(
      { keyBytes: bytes(KEY_BYTES_MAX), digest: exactBytes(DIGEST_BYTES) },
      REAP_KEYS_MAX,
    ),
  }),
  response: single("agreed", list(boolean, REAP_KEYS_MAX)),
});

export const FREE_DO = dataMessage({
  id: 91,
  name: "freeDo",
  onDiskFull: "maybe-stored",
  layout: "own-version",
  showsRows: true,
  expires: true,
  request: FREE_ASK.request,
  response: noFields,
});
