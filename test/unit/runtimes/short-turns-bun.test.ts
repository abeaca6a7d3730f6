import { expect, test } from "bun:test";
import { deferExcess } from "../../../runtimes/http-server/short-turns-bun.ts";

test("each turn handles its first requests at once, and the others in order at its end", async () => {
  const handled: string[] = [];
  const handle = deferExcess(({ url }) => {
    handled.push(url);
    return new Response(url);
  });
  const urls = Array.from({ length: 200 }, (_, n) => `http://localhost/${n}`);
  for (let turn = 0; turn < 2; turn++) {
    const responses = urls.map((url) => handle(new Request(url)));
    // Bun runs promise jobs between the requests of a turn.
    await Promise.resolve();
    expect(handled).toHaveLength(96);
    expect(await Promise.all(responses.map(async (one) => (await one).text()))).toEqual(urls);
    expect(handled.splice(0)).toEqual(urls);
  }
});
