/** The namespaces with a partition key and with limits that the generator stores with a release of format 6. */
import { until } from "../harness/requests.ts";
import { largeValue, type Writer } from "./sample-data.ts";

const USERS = 6;
const SETTINGS = {
  users: { partitionKey: { delimiter: ":", depth: 2 } },
  limited: { bytesMax: 2 ** 33, requestsPerSecondPerNode: 1_000, protected: true },
};

/** Returns the paths of their lists. The writer remembers the keys. */
export async function writeSettings(writer: Writer): Promise<string[]> {
  for (const [name, settings] of Object.entries(SETTINGS)) {
    const request = { method: "PUT", body: JSON.stringify(settings) };
    // Both are refused until gossip has shown that every member supports them.
    await until(`the namespace ${name}`, () =>
      writer.send(`/v1/namespaces/${name}`, 201, request).catch(() => undefined),
    );
  }
  await writer.put("text", "within the limits", { namespace: "limited" });
  const prefixes = Array.from({ length: USERS }, (_, i) => `user:${i}:`);
  // A key with too few delimiters has no partition key.
  const keys = ["user:0", ...prefixes.flatMap((prefix) => [`${prefix}name`, `${prefix}cart:1`])];
  for (const key of keys) await writer.put(key, `of ${key}`, { namespace: "users" });
  await writer.put("user:0:photo", largeValue("photo"), { namespace: "users" });
  return ["", ...prefixes].map((prefix) => `/v1/keys/users?prefix=${prefix}`);
}
