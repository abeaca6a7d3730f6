/** Connects a request to the nearest nodes. */
import { createClient, type GyreClient } from "gyre-client";

type Region = "eu" | "us" | "ap";

export interface GyreBindings {
  /** A variable of wrangler.json. */
  readonly NODES: Readonly<Record<Region, readonly string[]>>;
  /** A secret. The nodes of `gyre dev` need none. */
  readonly GYRE_TOKEN?: string;
}

export interface Store {
  readonly links: GyreClient;
  readonly sessions: GyreClient;
  readonly logins: GyreClient;
  readonly clicks: GyreClient;
}

/** Cloudflare adds `cf` to each incoming request. */
type IncomingRequest = Request & { readonly cf?: { readonly continent?: string } };

/** All regions, the nearest first. */
function regionsFor(request: IncomingRequest): readonly Region[] {
  switch (request.cf?.continent) {
    case "NA":
    case "SA":
      return ["us", "eu", "ap"];
    case "AS":
    case "OC":
      return ["ap", "us", "eu"];
    default:
      return ["eu", "us", "ap"];
  }
}

export function connect(request: Request, env: GyreBindings): Store {
  const endpoints = regionsFor(request).flatMap((region) => env.NODES[region]);
  const options = { endpoints, token: env.GYRE_TOKEN };
  return {
    links: createClient({ ...options, namespace: "links" }),
    sessions: createClient({ ...options, namespace: "sessions" }),
    logins: createClient({ ...options, namespace: "logins", atomic: true }),
    clicks: createClient({ ...options, namespace: "clicks" }),
  };
}
