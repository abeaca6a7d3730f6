/** Serves the application as a Cloudflare Worker. A cron trigger runs the jobs. */
import { createClient, type GyreClient } from "gyre-client";
import { createApp } from "./app.ts";
import { runJobs } from "./erasures.ts";

type Region = "eu" | "us" | "ap";

interface Bindings {
  /** A variable of wrangler.json. */
  readonly NODES: Readonly<Record<Region, readonly string[]>>;
  /** A secret. The nodes of `gyre dev` need none. */
  readonly GYRE_TOKEN?: string;
}

/** All regions, the nearest first. */
function regionsFor(continent?: string): readonly Region[] {
  if (continent === "NA" || continent === "SA") return ["us", "eu", "ap"];
  if (continent === "AS" || continent === "OC") return ["ap", "us", "eu"];
  return ["eu", "us", "ap"];
}

function connect(env: Bindings, continent?: string): GyreClient {
  const endpoints = regionsFor(continent).flatMap((region) => env.NODES[region]);
  return createClient({ endpoints, token: env.GYRE_TOKEN, namespace: "board" });
}

const app = createApp();

export default {
  fetch(request: Request & { readonly cf?: { readonly continent?: string } }, env: Bindings) {
    const address = request.headers.get("cf-connecting-ip") ?? "";
    return app.fetch(request, { gyre: connect(env, request.cf?.continent), address });
  },
  scheduled: (_event: unknown, env: Bindings) => runJobs(connect(env)),
};
