/** The `gyre` command. Each figure includes its start. */
import { strict as assert } from "node:assert";
import { execFile } from "node:child_process";
import { dirname, join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { keyOf, once, short } from "../calls.ts";
import { filled, inputOf, namespaceOf } from "../data.ts";
import type { Gyre } from "../gyre.ts";
import type { Row } from "../row.ts";

const run = promisify(execFile);

/** Returns the number of keys, which are those of all namespaces. */
const backUp = once(async (gyre: Gyre, count: number): Promise<number> => {
  const output = await gyre.command("backup", "--cluster", `backup${count}`, "--quiet", "--json");
  const { keys } = JSON.parse(output);
  assert(keys >= count);
  return keys;
});

function copyRows(count: number): Row[] {
  const whole = { keys: count, isMeasuredOnce: true };
  const from = ["-n", `n${count}`, "--quiet"];
  let backedUp = 0;
  return [
    {
      name: `import-${short(count)}/key`,
      ...whole,
      async gyre(gyre) {
        inputOf(gyre, count);
        await namespaceOf(gyre, `n${count}`, "plain");
        return { call: () => filled(gyre, count) };
      },
    },
    {
      name: `export-${short(count)}/key`,
      ...whole,
      async gyre(gyre) {
        await filled(gyre, count);
        return { call: () => gyre.command("export", `out${count}.ndjson`, ...from) };
      },
    },
    {
      name: `backup-${short(count)}/key`,
      ...whole,
      keys: () => backedUp,
      async gyre(gyre) {
        await filled(gyre, count);
        return {
          async call() {
            backedUp = await backUp(gyre, count);
          },
        };
      },
    },
    {
      name: `restore-${short(count)}/key`,
      ...whole,
      async gyre(gyre) {
        await filled(gyre, count);
        await backUp(gyre, count);
        const into = ["--into", `restored${count}`];
        return { call: () => gyre.command("restore", `backup${count}`, ...into, ...from) };
      },
    },
  ];
}

export const COMMAND_ROWS: readonly Row[] = [
  { name: "empty-node", gyre: () => ({ call: () => run(process.execPath, ["-e", ""]) }) },
  {
    name: "command-get",
    gyre: (gyre) => ({ call: async () => assert(await gyre.command("get", keyOf(1))) }),
    etcd({ program, address }) {
      const etcdctl = join(dirname(program), "etcdctl");
      return { call: () => run(etcdctl, ["--endpoints", address, "get", keyOf(1)]) };
    },
  },
  ...copyRows(1_000),
  ...copyRows(100_000),
];
