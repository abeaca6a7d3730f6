/** Bodies that a schema library is likely to treat differently from what the API promises. */
import { expect, test } from "bun:test";
import { addToken, bearer } from "../../../support/access-tokens.ts";
import { createHttpWorld, problemOf } from "../../../support/http-world.ts";

const NAMESPACE = ["PUT", "/v1/namespaces/shop"] as const;
const TOKEN = ["POST", "/v1/tokens"] as const;
const PLAN = ["POST", "/v1/cluster/plan"] as const;
const RATE = ["PUT", "/v1/cluster/copy-rate"] as const;
const GRANTS = '"grants":[{"allow":["admin"]}]';

async function send(method: string, path: string, body: string): Promise<Response> {
  const world = await createHttpWorld();
  const token = addToken(world.access, [{ allow: ["admin"], namespace: null, prefix: "" }]);
  return await world.call(method, path, { headers: bearer(token), body });
}

test.each([
  [...NAMESPACE, "null", "the body"],
  [...NAMESPACE, " ", "the body"],
  [...NAMESPACE, '{"__proto__":{}}', '"__proto__"'],
  [...NAMESPACE, '{"policy":{"regions":{"eu":1,"__proto__":1}}}', '"__proto__"'],
  [...NAMESPACE, '{"policy":{"n":"3"}}', '"policy.n"'],
  [...NAMESPACE, '{"strict":null}', '"strict"'],
  [...NAMESPACE, '{"defaultTtlSeconds":1e400}', '"defaultTtlSeconds"'],
  [...NAMESPACE, '{"consistency":"constructor"}', '"consistency"'],
  [...TOKEN, "", '"grants"'],
  [...TOKEN, `{${GRANTS},"name":null}`, '"name"'],
  [...TOKEN, `{${GRANTS},"name":"\\udc00"}`, '"name"'],
  [...TOKEN, `{${GRANTS},"name":"${"\\ud83d\\ude00".repeat(33)}"}`, '"name"'],
  [...TOKEN, `{${GRANTS},"expires":0}`, '"expires"'],
  [...TOKEN, '{"grants":[{"allow":["admin"],"prefix":""}]}', '"grants[0]"'],
  [...PLAN, '{"policies":{"default":{"n":1},"__proto__":{"n":1}}}', '"__proto__"'],
  [...PLAN, '{"leave":null}', '"leave"'],
  [...RATE, '{"bytesPerSecond":"65536"}', '"bytesPerSecond"'],
  [...RATE, '{"bytesPerSecond":65536,"more":1}', '"more"'],
])("%s %s refuses %s and names %s", async (method, path, body, field) => {
  const problem = await problemOf(await send(method, path, body));
  expect(problem).toMatchObject({ status: 400, code: "bad_request" });
  expect(problem["detail"]).toContain(field);
});

test.each([
  [...NAMESPACE, '{"maxAgeSeconds":null,"defaultTtlSeconds":0.5,"valueBytesMax":1e2}', 201],
  [...NAMESPACE, '{"policy":{"regions":{"constructor":1}}}', 201],
  [...TOKEN, `{${GRANTS},"expires":null,"name":"${"\\ud83d\\ude00".repeat(32)}"}`, 201],
  [...PLAN, "", 200],
])("%s %s accepts %j", async (method, path, body, status) => {
  expect((await send(method, path, body)).status).toBe(status);
});

test("a deeply nested body is refused with 400", async () => {
  expect((await send(...PLAN, "[".repeat(30_000) + "]".repeat(30_000))).status).toBe(400);
});
