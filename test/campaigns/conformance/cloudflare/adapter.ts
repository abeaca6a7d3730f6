import type { KVNamespace } from "@cloudflare/workers-types/index.ts";
import { createKVNamespace } from "../../../../src/adapters/cloudflare.ts";
import { createClient } from "../../../../src/client/client.ts";
import { cluster } from "../harness.ts";
import { uniqueTitle } from "./rest-api.ts";

/** A node that is down comes first, so the client has to fail over. */
const endpoints = cluster().urls.toReversed();
/** Enough for a saturated machine. */
const timeoutMs = 120_000;

/** The return type checks `gyre/cloudflare` against Cloudflare's own declaration. */
export function openAdapter(namespace: string, token = cluster().token): KVNamespace {
  return createKVNamespace({ endpoints, token, namespace, timeoutMs });
}

/** Creates a namespace through the native API, and returns its name. */
export async function newNativeNamespace(word: string): Promise<string> {
  const name = uniqueTitle(word);
  await createClient({ endpoints, token: cluster().token, timeoutMs }).send({
    method: "PUT",
    target: `/v1/namespaces/${name}`,
    body: "{}",
    repeatable: true,
    accept: [200, 201],
  });
  return name;
}
