/** Asks a member for figures that an operator wants to see. */
import type { NodeId } from "../../core/base/ids.ts";
import { type ControlMessage, call } from "../peers/wire/control-message.ts";
import type { PeerChannel } from "../peers/wire/peer-channel.ts";
import { TRAFFIC_TIMEOUT_MS } from "./cluster-limits.ts";
import type { Liveness } from "./membership.ts";

/** Why a member gave no figures. */
export type Silence = "unreachable";

/** Never rejects. */
export async function askMember<Request, Response extends object>(
  channel: PeerChannel,
  { id, state }: { readonly id: NodeId; readonly state: Liveness },
  message: ControlMessage<Request, Response>,
  request: NoInfer<Request>,
): Promise<Response | Silence> {
  if (state === "down") return "unreachable";
  try {
    const options = { timeoutMs: TRAFFIC_TIMEOUT_MS, queue: "direct" } as const;
    return await call(channel, id, message, request, options);
  } catch {
    return "unreachable";
  }
}
