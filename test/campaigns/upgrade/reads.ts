/** Lists at every consistency level and cached gets, which the continuous load cannot make while a node is down. */
import { ask, jsonOf } from "../../support/harness/requests.ts";

const LEVELS = ["one", "local-quorum", "quorum", "each-quorum", "all"];

/** Writes a key of this name through `writer`, and reads it through `reader`. Returns the faults. REQUIRES: all nodes are up. */
export async function checkReads(writer: string, reader: string, key: string): Promise<string[]> {
  const faults: string[] = [];
  const check = (what: string, found: unknown, wanted: unknown): void => {
    if (found !== wanted) faults.push(`${what} of ${key} gave ${found}, want ${wanted}`);
  };
  const put = async (body: string): Promise<void> => {
    const url = `${writer}/v1/kv/default/${key}?consistency=all`;
    check("a put", (await ask(url, { method: "PUT", body })).status, 204);
  };
  const get = async (stale: number, wanted: string): Promise<void> => {
    const { body } = await ask(`${reader}/v1/kv/default/${key}?stale=${stale}`);
    check(`a get with stale=${stale}`, String(body), wanted);
  };

  await put("old");
  for (const level of LEVELS) {
    const listed = await ask(`${reader}/v1/keys/default?prefix=${key}&consistency=${level}`);
    const { keys } = jsonOf<{ keys?: { name: string }[] }>(listed);
    check(`a list at ${level}`, keys?.map(({ name }) => name).join(), key);
  }
  await get(600, "old");
  await put("new");
  await get(600, "old");
  await get(0, "new");
  await get(600, "new");
  return faults;
}
