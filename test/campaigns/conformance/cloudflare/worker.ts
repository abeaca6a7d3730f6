/** The Worker under test. It tries a claim or performs operations, as the request's JSON says. */
import assert from "node:assert/strict";
import { GYRE_CLAIMS, type GyreBindings } from "./claims.ts";
import { type Operation, performAll } from "./comparison/perform.ts";

export type Task = { readonly claim: string } | { readonly operations: readonly Operation[] };

async function run(task: Task, env: GyreBindings): Promise<unknown> {
  if ("operations" in task) return await performAll(env.KV, task.operations);
  await (GYRE_CLAIMS[task.claim] ?? assert.fail("no such claim"))(env);
  return null;
}

// biome-ignore lint/style/noDefaultExport: a Worker's handlers are its default export.
export default {
  async fetch(request: Request, env: GyreBindings): Promise<Response> {
    try {
      return Response.json(await run((await request.json()) as Task, env));
    } catch (error) {
      return new Response(String(error), { status: 500 });
    }
  },
};
