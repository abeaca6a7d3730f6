import { describe, expect, test } from "bun:test";
import { createHttpWorld, NODE_B } from "../../../support/http-world.ts";

describe("GET /v1/quarantine", () => {
  test("returns a page, and the cursor of the next one", async () => {
    const world = await createHttpWorld();
    const response = await world.call("GET", "/v1/quarantine");
    expect(response.status).toBe(200);
    expect(await response.json()).toEqual({
      rows: [
        {
          namespaceId: 1,
          key: "k",
          siblings: [
            {
              stamp: 1,
              deleted: false,
              value: btoa("a value"),
              contentType: "text/plain",
              metadata: "",
              expiresAtMs: 0,
            },
          ],
        },
      ],
      cursor: "1.1.aw",
    });
    const next = await world.call("GET", "/v1/quarantine?cursor=1.1.aw");
    expect(await next.json()).toEqual({ rows: [], cursor: null });
  });

  test("refuses a cursor that no page ended with, and options it does not know", async () => {
    const world = await createHttpWorld();
    for (const query of ["cursor=x", "after=1"]) {
      expect((await world.call("GET", `/v1/quarantine?${query}`)).status).toBe(400);
    }
  });
});

test("GET /v1/quarantine/rows refuses bad options", async () => {
  const world = await createHttpWorld();
  for (const query of [
    ...["limit=0", "limit=1001", "values=1", "namespaceId=4294967296", "cursor=x"],
    ...["key=k", "namespaceId=1&key=", "namespaceId=1&key=k&prefix=k"],
  ]) {
    const { status } = await world.call("GET", `/v1/quarantine/rows?${query}`);
    expect([query, status]).toEqual([query, 400]);
  }
});

test("POST /v1/quarantine/drop refuses the rows of another node", async () => {
  const world = await createHttpWorld();
  const body = JSON.stringify({ node: NODE_B, ids: ["5.1.aw"] });
  const response = await world.call("POST", "/v1/quarantine/drop", { body });
  expect([response.status, await response.text()]).toEqual([400, expect.stringContaining(NODE_B)]);
});
