import { expect, test } from "bun:test";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { RegisterLoad } from "./register-load.ts";

test("verification reports lost and wrong values of a batch, and rereads only unanswered keys", async () => {
  const urlOf = (): string => `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const load = new RegisterLoad({ nodes: 1, seed: 1, urlOf });
  const value = load.valueFor("right").toString("base64");
  const results = [
    { status: 200, value },
    { status: 200, value },
    { status: 404 },
    { status: 503 },
  ];
  const paths: unknown[] = [];
  const server = createServer(({ method, url }, response) => {
    paths.push(url);
    response.setHeader("connection", "close");
    response.end(method === "POST" ? JSON.stringify({ results }) : load.valueFor("busy"));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  await load.verify(["right", "wrong", "lost", "busy"]).finally(() => server.close());
  expect(load.missing.map((line) => line.split(":")[0])).toEqual(["wrong", "lost"]);
  expect(paths).toEqual(["/v1/batch/default", "/v1/kv/default/busy"]);
});
