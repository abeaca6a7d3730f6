/** The peer message `probe`. The lanes send probes themselves, and members/suspicion.ts handles them. */

import { controlMessage } from "./control-message.ts";
import { boolean, count, int, nodeId, single, wireStruct } from "./wire-struct.ts";

export const NONCE_MAX = 0xffff_ffff;

/** The fields of a heartbeat (members/member-entry.ts). */
export const LIVELINESS = { incarnation: count, nonce: int(0, NONCE_MAX), counter: count };

/** Asks for the target's newest heartbeat, and whether the receiver reaches it now. */
export const PROBE = controlMessage({
  id: 17,
  name: "probe",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  isRepeatable: true,
  request: single("target", nodeId),
  response: wireStruct({ ...LIVELINESS, isReached: boolean }),
});
