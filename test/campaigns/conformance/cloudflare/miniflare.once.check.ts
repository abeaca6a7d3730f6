/** Proves the Worker's claims on Miniflare's KV, error texts included. A new claim must pass here first. */
import { check, finish } from "../harness.ts";
import { CLAIMS } from "./claims.ts";
import { ask, startOnMiniflare } from "./worker-hosts.ts";

const worker = await startOnMiniflare();
for (const claim of Object.keys(CLAIMS)) await check(claim, () => ask(worker, { claim }));
await worker.stop();
finish();
