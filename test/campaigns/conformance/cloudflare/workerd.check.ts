/** A real workerd runs the Worker's claims, with its own KV bindings pointed at Gyre. */
import { check, finish } from "../harness.ts";
import { GYRE_CLAIMS } from "./claims.ts";
import { newNamespace, token, url, wrongToken } from "./rest-api.ts";
import { ask, startOnGyre } from "./worker-hosts.ts";

const namespace = await newNamespace("workerd");
const worker = await startOnGyre(url, {
  KV: { namespace, token },
  OTHER: { namespace: await newNamespace("workerd-other"), token },
  WRONG_TOKEN: { namespace, token: wrongToken },
  NO_NAMESPACE: { namespace: "f".repeat(32), token },
});
for (const claim of Object.keys(GYRE_CLAIMS)) await check(claim, () => ask(worker, { claim }));
await worker.stop();
finish();
