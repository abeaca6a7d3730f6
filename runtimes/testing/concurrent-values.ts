/** Gives a key concurrent values on a single node. */
import { checkString, wrongType } from "../../src/client/contract/checks.ts";
import type { GyreClient } from "../../src/client/contract/types.ts";
import { fetchNamespace } from "../../src/client/operations/namespaces.ts";
import { checkOptions } from "./checks.ts";
import type { ConcurrentPutOptions, TestValue } from "./types.ts";

/** Writes with the same causal context have not seen each other, so none of them replaces another. */
export async function putConcurrentValues(
  client: GyreClient,
  key: string,
  values: readonly TestValue[],
  options: ConcurrentPutOptions,
): Promise<void> {
  checkString("a key", key);
  if (!Array.isArray(values)) throw wrongType("values", values, 'an array such as ["a", "b"]');
  if (values.length < 2)
    throw new RangeError(`Cannot put concurrently: want two or more values, got ${values.length}`);
  checkOptions("putConcurrently", options, ["namespace", "ttl", "metadata", "contentType"]);
  const { namespace = client.namespace } = options;
  const { kind } = await fetchNamespace(client, namespace, {});
  if (kind !== "plain") {
    throw new TypeError(
      `Cannot put concurrent values into "${namespace}", whose kind is ${kind}: only a plain namespace keeps them`,
    );
  }
  // A key that was never written has no context, and a put without one replaces all values.
  const context =
    (await client.get(key, { namespace })).context ??
    (await client.put(key, values[0], options)).context;
  for (const value of values) await client.put(key, value, { ...options, context });
}
