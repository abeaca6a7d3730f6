/** Options that come from a prototype or from the getters of a class. */
import { expect, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import { createClientScene, reasonOf } from "../../support/client-world.ts";

class Expiring {
  readonly #seconds = 60;

  get ttl(): number {
    return this.#seconds;
  }

  get metadata(): string {
    return "mine";
  }
}

class Put extends Expiring {
  readonly op = "put";
  readonly text = "v";

  get key(): string {
    return "batch";
  }

  json(): string {
    return "a method, and not a field of an operation";
  }
}

test("putJson, updates and the operations of a batch honour getters", async () => {
  const { client } = await createClientScene();
  await client.putJson("json", 1, new Expiring());
  await client.updateJson("update", () => 1, new Expiring());
  await client.batch([new Put()]);
  for (const key of ["json", "update", "batch"]) {
    const value = { metadata: "mine", expires: expect.any(Number) };
    expect(await client.get(key)).toMatchObject({ value });
  }
  const [got] = await client.batch([Object.create({ op: "get", key: "batch" })]);
  expect(got?.text()).toBe("v");
  const refused = client.putJson("json", 2, Object.create({ ifNoneMatch: "*" }));
  expect(await reasonOf(refused)).toMatchObject({ reason: "exists" });
});

test("every page of a list has the inherited options", async () => {
  const { client, sent } = await createClientScene();
  for (const key of ["a1", "a2", "a3", "b"]) await client.put(key, "v");
  sent.length = 0;
  const names: string[] = [];
  for await (const { name } of client.list(Object.create({ prefix: "a", pageSize: 1 })))
    names.push(name);
  expect(names).toEqual(["a1", "a2", "a3"]);
  for (const { target } of sent) expect(target).toContain("prefix=a&limit=1");
});

test("a world may be an instance of a class", async () => {
  class World {
    readonly #body = "from the class";

    fetch(): Promise<Response> {
      return Promise.resolve(new Response(this.#body));
    }
  }
  const client = createClient({ endpoints: "http://127.0.0.1:1", world: new World() });
  expect(await client.getText("k")).toBe("from the class");
});
