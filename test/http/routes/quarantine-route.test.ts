import { describe, expect, test } from "bun:test";
import { createHttpWorld } from "../../support/http-world.ts";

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
