/** Serves the application on Node, Deno or Bun. Any number of copies may run. */
import process from "node:process";
import { setTimeout } from "node:timers/promises";
import { serve } from "@hono/node-server";
import { createClient } from "gyre-client";
import { createApp } from "./app.ts";
import { runJobs } from "./erasures.ts";

const {
  GYRE_URL = "http://127.0.0.1:7101,http://127.0.0.1:7102",
  GYRE_TOKEN,
  PORT = "3000",
} = process.env;
const gyre = createClient({ endpoints: GYRE_URL, token: GYRE_TOKEN, namespace: "board" });
const app = createApp();

const server = serve(
  {
    hostname: "127.0.0.1",
    port: Number(PORT),
    // Behind a proxy, take the address from the header that the proxy sets.
    fetch: (request, { incoming }) =>
      app.fetch(request, { gyre, address: incoming.socket.remoteAddress ?? "" }),
  },
  ({ port }) => console.log(`Listening on http://127.0.0.1:${port}`),
);
process.once("SIGTERM", () => server.close());

do {
  await runJobs(gyre).catch(console.error);
  await setTimeout(2000);
} while (server.listening);
