import { expect, test } from "bun:test";
import { fetchPatiently } from "../../../runtimes/cli/patient-fetch.ts";
import { listenClient } from "../../../runtimes/http-server/listen-bun.ts";
import { listenClient as listenOnNode } from "../../../runtimes/http-server/listen-node.ts";
import type { ClientFetch } from "../../../runtimes/http-server/listener.ts";
import { RUNTIME } from "../../support/sqlite-drivers.ts";

// Regression: Bun closed the connection of a backup after two minutes. node:http has no such limit.
test("the request for a backup outlasts the limit on idle connections", async () => {
  const arrived = Promise.withResolvers<void>();
  const made = Promise.withResolvers<void>();
  const fetch: ClientFetch = async () => {
    arrived.resolve();
    await made.promise;
    return new Response(null, { status: 201 });
  };
  const options = { host: "127.0.0.1", port: 0, fetch };
  const listener = await (RUNTIME === "bun" ? listenClient(options, 1) : listenOnNode(options));
  const post = (path: string): Promise<number | string> =>
    fetchPatiently(listener.url + path, { method: "POST" }).then(
      ({ status }) => status,
      () => "closed",
    );
  try {
    const backup = post("/v1/backups");
    await arrived.promise;
    if (RUNTIME === "bun") expect(await post("/v1/batch/default")).toBe("closed");
    made.resolve();
    expect(await backup).toBe(201);
  } finally {
    made.resolve();
    await listener.close(0);
  }
});
