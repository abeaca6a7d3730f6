/** The atomic keys and counters that the generator stores with a release of format 5. */
import { until } from "../harness/requests.ts";
import { TEN_YEARS_SECONDS, type Writer } from "./sample-data.ts";

/** Its ledger has a receipt of each sort. */
export const NUMBER = { path: "/v1/kv/exact?key=number", total: 4 } as const;
export const COUNTER = { path: "/v1/kv/hits?key=counter&consistency=all", total: 5 } as const;
const KINDS = {
  exact: { kind: "atomic" },
  // The longest window, so that it has not ended when the tests read it.
  hits: { kind: "counters", windowSeconds: 31_622_400 },
};

/** Returns the paths that read them back. */
export async function writeKinds(writer: Writer): Promise<string[]> {
  for (const [name, settings] of Object.entries(KINDS)) {
    const request = { method: "PUT", body: JSON.stringify(settings) };
    // A kind is refused until gossip has shown that every member supports it.
    await until(`the namespace ${name}`, () =>
      writer.send(`/v1/namespaces/${name}`, 201, request).catch(() => undefined),
    );
  }
  const nowMs = String(Date.now());
  for (const headers of [
    { "idempotency-key": "undated" },
    { "idempotency-key": "lane", "gyre-sequence": "7" },
    { "idempotency-key": "dated", "gyre-issued": nowMs },
    { "gyre-write-id": `client.1.${nowMs}` },
  ])
    await writer.send(`${NUMBER.path}&add=1`, 200, { method: "POST", headers });
  for (const by of [7, -2]) await writer.send(`${COUNTER.path}&add=${by}`, 200, { method: "POST" });
  const cleared = "/v1/kv/hits?key=cleared&consistency=all";
  await writer.send(`${cleared}&add=1`, 200, { method: "POST" });
  await writer.send(cleared, 204, { method: "DELETE" });
  return [NUMBER.path, COUNTER.path, cleared, ...(await writeAtomicValues(writer))];
}

async function writeAtomicValues(writer: Writer): Promise<string[]> {
  const paths: string[] = [];
  const put = async (key: string, query = ""): Promise<string> => {
    const path = `/v1/kv/exact?key=${key}`;
    const headers = { "content-type": "text/plain", "gyre-metadata": "7.000" };
    await writer.send(path + query, 204, { method: "PUT", body: key, headers });
    paths.push(path);
    return path;
  };
  await put("value");
  await put("expiring", `&ttl=${TEN_YEARS_SECONDS}`);
  await writer.send(await put("deleted"), 204, { method: "DELETE" });
  const take = { method: "POST", headers: { "idempotency-key": "taker" } };
  await writer.send(`${await put("taken")}&take=true`, 200, take);
  const expired = await put("expired", "&ttl=0.2");
  await until("the value to expire", () => writer.send(expired, 404).catch(() => undefined));
  return paths;
}
