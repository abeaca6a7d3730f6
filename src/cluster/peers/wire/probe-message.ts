/** The peer message `probe`. The queues send probes themselves, and members/suspicion.ts handles them. */

import { controlMessage } from "./control-message.ts";
import { boolean, count, int, nodeId, optional, single, text, wireStruct } from "./wire-struct.ts";

export const NONCE_MAX = 0xffff_ffff;

/** Above the longest address of a member. */
const URL_CHARACTERS_MAX = 1_024;

/** The fields of a heartbeat (members/member-entry.ts). */
export const LIVELINESS = { incarnation: count, nonce: int(0, NONCE_MAX), counter: count };

interface ProbeResponse {
  readonly incarnation: number;
  readonly nonce: number;
  readonly counter: number;
  readonly isReached: boolean;
  /** These two only if the sender asks about its own id (members/identity.ts). */
  readonly peerUrl?: string | undefined;
  readonly isOutdated?: boolean | undefined;
}

/** Asks for the target's newest heartbeat, and whether the receiver reaches it now. */
export const PROBE = controlMessage({
  id: 17,
  name: "probe",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  request: single("target", nodeId),
  response: wireStruct<ProbeResponse>({
    ...LIVELINESS,
    isReached: boolean,
    peerUrl: optional(text(URL_CHARACTERS_MAX)),
    isOutdated: optional(boolean),
  }),
});
