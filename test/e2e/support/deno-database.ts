/** Has Deno's own KV write a database. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { gyreCommand } from "../../support/harness/dev-cluster.ts";
import type { Stored } from "../../support/harness/imported-values.ts";

/** The arguments of `kv.set`, then the key and value that Gyre must store. */
export const DENO_CASES: readonly (readonly [string, string, Stored["value"]])[] = [
  ['["users", "42"], "é"', "users/42", "é"],
  ['["users", 42], "\\uFEFF€😀"', "users/~42", "\uFEFF€😀"],
  ["[42n, true, new Uint8Array([0, 255])], null", "~42n/~true/~0x00ff", "null"],
  ['["a/b", "5%", "~x"], ""', "a%2Fb/5%25/%7Ex", ""],
  ['[-1.5, 0, -0, NaN, false, "", "a\\0b"], -7', "~-1.5/~0/~-0/~NaN/~false//a\0b", "-7"],
  [
    "[0n, 2n ** 80n, -(2n ** 80n)], -(2n ** 70n)",
    `~0n/~${2n ** 80n}n/~-${2n ** 80n}n`,
    `-${2n ** 70n}`,
  ],
  ['["bytes"], new Uint8Array([0, 255])', "bytes", new Uint8Array([0, 255])],
  ['["no bytes"], new Uint8Array(0)', "no bytes", ""],
  ['["u64"], new Deno.KvU64(2n ** 64n - 1n)', "u64", "18446744073709551615"],
  [
    '["object"], { 7: [0.1, 2 ** 31], a: undefined, "€": true }',
    "object",
    '{"7":[0.1,2147483648],"€":true}',
  ],
  ['["sparse"], [1, , NaN]', "sparse", '[1,null,"NaN"]'],
  [
    '["map"], new Map([[new Date(0), new Set([1n])]])',
    "map",
    '[["1970-01-01T00:00:00.000Z",["1"]]]',
  ],
  [
    '["shared"], ((b, o) => [b, b.subarray(1), o, b, o])(new Uint8Array([1, 2]), {})',
    "shared",
    '["AQI=","Ag==",{},"AQI=",{}]',
  ],
  ...Array.from(
    { length: 600 },
    (_, n) => [`["n", ${n}], { n: ${n} }`, `n/~${n}`, `{"n":${n}}`] as const,
  ),
];

/** Runs statements on `kv`. The database stays open until the result is called. */
export async function writeDenoKv(
  path: string,
  statements: string,
): Promise<() => Promise<unknown>> {
  const program = `const kv = await Deno.openKv(${JSON.stringify(path)});
    ${statements};
    console.log("written");
    await new Response(Deno.stdin.readable).text();
    kv.close();`;
  const child = spawn(gyreCommand("deno")[0], ["eval", "--no-config", "--unstable-kv", program], {
    env: { ...process.env, DENO_NO_UPDATE_CHECK: "1" },
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = once(child, "exit");
  await Promise.race([once(child.stdout, "data"), exited]);
  if (child.exitCode !== null) throw new Error(`Deno ended with ${child.exitCode}`);
  return () => {
    child.stdin.end();
    return exited;
  };
}
