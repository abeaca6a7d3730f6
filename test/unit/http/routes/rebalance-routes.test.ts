import { beforeEach, describe, expect, test } from "bun:test";
import { NO_ORDER } from "../../../../src/cluster/rebalance/control.ts";
import { parseNodeId } from "../../../../src/core/base/ids.ts";
import { REBALANCE_ROUTES } from "../../../../src/http/routes/rebalance-routes.ts";
import { SETTLED } from "../../../support/fake-ring.ts";
import {
  createHttpWorld,
  type HttpWorld,
  NODE_A,
  NODE_B,
  problemOf,
} from "../../../support/http-world.ts";

let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

async function post(path: string, body?: unknown): Promise<Response> {
  return await world.call("POST", `/v1/cluster/${path}`, {
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
}

test("every route waits until there is a ring", async () => {
  world.layout = undefined;
  for (const { method, path } of REBALANCE_ROUTES) {
    const response = await world.call(method, path, method === "GET" ? {} : { body: "{}" });
    expect((await problemOf(response))["code"]).toBe("not_formed");
  }
});

test("GET /v1/cluster/change shows how far it is", async () => {
  expect(await (await world.call("GET", "/v1/cluster/change")).json()).toEqual(SETTLED);
});

describe("POST /v1/cluster/plan", () => {
  test.each([
    [undefined, { takeIn: true }, "join"],
    [{}, { takeIn: true }, "join"],
    [{ leave: ["http://us.test"] }, { leave: [NODE_B] }, "leave:BBBB"],
    [
      { remove: [NODE_B, "us.test"], join: true },
      { takeIn: true, remove: [NODE_B] },
      "join+remove:BBBB",
    ],
    [
      { replace: [{ node: "us.test", by: "eu.test" }], acceptFewerCopies: true },
      { replace: [{ node: NODE_B, by: NODE_A }], acceptsFewerCopies: true },
      "replace:BBBB:AAAA+fewer-copies",
    ],
    [{ stay: [NODE_B] }, { stay: [NODE_B] }, "stay:BBBB"],
    [
      { policies: { default: { n: 3 }, "eu=1": { regions: { us: 1, eu: 2, n: 1 } } } },
      { policies: { default: { n: 3 }, "eu=1": { regions: { us: 1, eu: 2, n: 1 } } } },
      "copies:default:3+copies:eu=1:eu=2,n=1,us=1",
    ],
    [
      { leave: [NODE_B], policies: { default: { regions: { n: 1 } } } },
      { leave: [NODE_B], policies: { default: { regions: { n: 1 } } } },
      "leave:BBBB+copies:default:n=1",
    ],
  ])("%j: any node can apply it by its id", async (body, order, words) => {
    const response = await post("plan", body);
    const { id } = (await response.json()) as { readonly id: string };
    // These two differ in the last digit alone.
    const written = words.replace("AAAA", NODE_A).replace("BBBB", NODE_B);
    expect(id).toBe(`${written}@3f9a0c1b`);
    expect(await (await post("apply", { plan: id })).json()).toEqual({ layoutVersion: 4 });
    const wanted = { ...NO_ORDER, ...order };
    expect(world.ring.asked).toEqual([
      ["plan", wanted],
      ["order", wanted, "3f9a0c1b"],
    ]);
  });

  test.each([
    [[], "want a JSON object"],
    [{ leaf: ["us.test"] }, 'Unknown field "leaf"'],
    [{ leave: "us.test" }, 'Cannot read "leave"'],
    [{ leave: ["uss.test"] }, "Did you mean 00000000 (http://us.test)?"],
    [{ leave: ["us.test"], remove: ["us.test"] }, "is named twice"],
    [{ replace: [{ node: "us.test" }] }, '"replace[0].by"'],
    [{ join: "yes" }, 'Cannot read "join"'],
    [{ policies: 3 }, 'Cannot read "policies"'],
    [{ policies: {} }, 'Cannot read "policies"'],
    [{ policies: { default: 3 } }, 'Cannot read "policies.default": want { "n": 3 }'],
    [{ policies: { default: { n: 17 } } }, "a whole number from 1 to 16"],
  ])("%j is refused, and nothing is planned", async (body, message) => {
    const problem = await problemOf(await post("plan", body));
    expect(problem).toMatchObject({ status: 400, code: "bad_request" });
    expect(problem["detail"]).toContain(message);
    expect(world.ring.asked).toEqual([]);
  });
});

describe("a node that has left", () => {
  const id = parseNodeId("c".repeat(32));

  test.each([
    ["http://old.test", { leave: ["old.test"] }, { leave: [id] }],
    ["", { remove: ["cccc"] }, { remove: [id] }],
    // A new node has its address.
    ["http://us.test", { leave: ["us.test"] }, { leave: [NODE_B] }],
    [
      "http://us.test",
      { replace: [{ node: "us.test", by: NODE_B }] },
      { replace: [{ node: id, by: NODE_B }] },
    ],
  ])("from %j can be named in %j", async (url, body, order) => {
    world.ring.gone = [{ id, url, peerUrl: "" }];
    const plan = (await (await post("plan", body)).json()) as { readonly id: string };
    await post("apply", { plan: plan.id });
    const wanted = { ...NO_ORDER, ...order };
    expect(world.ring.asked.map(([, asked]) => asked)).toEqual([wanted, wanted]);
  });
});

describe("a refusal keeps its reason", () => {
  test.each([
    ["unchanged", "ring_unchanged", 409],
    ["invalid", "ring_refused", 409],
    ["moved-on", "plan_outdated", 409],
    ["unavailable", "unavailable", 503],
  ] as const)("%s is %s", async (status, code, number) => {
    world.ring.planned = { status, reason: "for a reason" };
    world.ring.ordered = { status, reason: "for a reason" };
    const wanted = { status: number, code, detail: "for a reason" };
    expect(await problemOf(await post("plan"))).toMatchObject(wanted);
    expect(await problemOf(await post("apply", { plan: "join@1" }))).toMatchObject(wanted);
    expect(await problemOf(await post("abort"))).toMatchObject(wanted);
  });
});

test.each([
  [{}, 400],
  [{ plan: 7 }, 400],
  [{ plan: "3f9a0c1b" }, 400],
  [{ plan: "leave:@1" }, 400],
  [{ plan: "explode:0000@1" }, 400],
  [{ plan: "copies:default@1" }, 400],
  [{ plan: "copies:default:eu@1" }, 400],
  [{ plan: "join@1", force: true }, 400],
  // Of a node that is gone, or of two that share these digits.
  [{ plan: "leave:ffff@1" }, 409],
  [{ plan: "leave:0000@1" }, 409],
])("apply refuses %j", async (body, status) => {
  expect((await post("apply", body)).status).toBe(status);
  expect(world.ring.asked).toEqual([]);
});

test("the copy rate can be changed within its limits", async () => {
  const put = (body: string) => world.call("PUT", "/v1/cluster/copy-rate", { body });
  expect((await put('{"bytesPerSecond":1048576}')).status).toBe(200);
  for (const wrong of ["", "{", "[]", '{"bytesPerSecond":0}', '{"bytesPerSecond":"8 MiB"}'])
    expect((await put(wrong)).status).toBe(400);
  expect(world.ring.asked).toEqual([["setCopyRate", 1_048_576]]);
});
