/** The client listener of the current runtime, or with TEST_HTTPS=1 its HTTPS listener. */
import { listenClient as listenOnBun } from "../../runtimes/http-server/listen-bun.ts";
import {
  listenHttps,
  listenClient as listenOnNode,
} from "../../runtimes/http-server/listen-node.ts";
import {
  type ClientListenOptions,
  type Listener,
  SHORT_BODY_MS,
} from "../../runtimes/http-server/listener.ts";
import { IS_HTTPS, testCertificate } from "./https.ts";

/** The server is Bun.serve, and not node:http. */
export const isBunServe = "Bun" in globalThis && !IS_HTTPS;

export function listenClient(
  options: ClientListenOptions,
  shortBodyMs = SHORT_BODY_MS,
): Promise<Listener> {
  if (IS_HTTPS) return listenHttps({ ...options, certificate: testCertificate() }, { shortBodyMs });
  return isBunServe ? listenOnBun(options) : listenOnNode(options, shortBodyMs);
}
