/** The Gyre-Echo header. The response repeats it, so that a client can tell that a proxy has mixed up responses. */

import { invalid } from "../../service/refusal.ts";
import type { HeaderRecord } from "../message/http-request.ts";

export const ECHO_HEADER = "gyre-echo";

/** @throws Refusal */
export function withEcho(echo: string, headers: HeaderRecord | null): HeaderRecord {
  if (/^[\w-]{1,64}$/.test(echo)) return { ...headers, [ECHO_HEADER]: echo };
  throw invalid("Cannot repeat this Gyre-Echo: want 1 to 64 letters, digits, _ or -");
}
