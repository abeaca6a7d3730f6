import { expect, test } from "bun:test";
import { isInRange } from "../../../../runtimes/cli/address-range.ts";
import { proxyFor } from "../../../../src/backup/repository/s3-proxy.ts";
import type { RuntimeName } from "../../../../src/program/platform/platform.ts";

function chosen(url: string, environment: Record<string, string>, runtime: RuntimeName = "node") {
  return proxyFor({ environment, runtime, isInRange }, new URL(url))?.url.origin ?? null;
}

test.each<[Record<string, string>, string | null]>([
  [{ HTTPS_PROXY: "proxy:3128" }, "http://proxy:3128"],
  [{ HTTPS_PROXY: "http://upper", https_proxy: "https://lower" }, "https://lower"],
  [{ HTTPS_PROXY: " ", HTTP_PROXY: "http://plain" }, null],
])("%j chooses the proxy %s", (environment, proxy) => {
  expect(chosen("https://s3.test", environment)).toBe(proxy);
});

test("a plain endpoint takes a proxy only where the runtime's fetch does", () => {
  const environment = { HTTP_PROXY: "http://plain", HTTPS_PROXY: "http://secure" };
  expect([
    chosen("http://s3.test", environment),
    chosen("http://s3.test", { ...environment, NODE_USE_ENV_PROXY: "1" }),
    chosen("http://s3.test", environment, "bun"),
  ]).toEqual([null, "http://plain", "http://plain"]);
});

test.each([
  ["*", "s3.test", true],
  ["a.test, S3.test", "s3.test", true],
  ["s3.test", "b.s3.test", true],
  [".s3.test", "b.s3.test", true],
  ["*.s3.test", "b.s3.test", true],
  ["s3.test", "my-s3.test", false],
  ["s3.test:443", "s3.test", true],
  ["s3.test:443", "s3.test:9000", false],
  ["10.0.0.0/8", "10.1.2.3", true],
  ["10.0.0.0/16", "10.1.2.3", false],
  ["0.0.0.0/0", "s3.test", false],
  ["2.3", "10.1.2.3", false],
  ["::1", "[::1]:9000", true],
  ["0:0::1", "[::1]", true],
  ["[::1]:9000", "[::1]:9000", true],
  ["[::1]:9000", "[::1]", false],
  ["10.1.2.3:443", "10.1.2.3", true],
  ["fc00::/7", "[fd12::1]", true],
  ["fc00::/8", "[fd12::1]", false],
  ["[fd00::10]/124", "[fd00::1f]", true],
  ["fd00::10/124", "[fd00::20]", false],
  ["fd00::10:443", "[fd00::10]", false],
  ["::/0", "10.1.2.3", false],
  ["10.1.2.3/33", "10.1.2.3", false],
  ["s3.test", "b.s3.test.", true],
  ["s3.test.:443", "s3.test", true],
  [",", "s3.test.", false],
])("NO_PROXY=%s exempts %s: %j", (list, host, isDirect) => {
  const proxy = chosen(`https://${host}`, { HTTPS_PROXY: "http://proxy", NO_PROXY: list });
  expect(proxy === null).toBe(isDirect);
});

test("a proxy of another kind is refused, without repeating its password", () => {
  const choose = () => chosen("https://s3.test", { HTTPS_PROXY: "socks5://me:hunter2@proxy" });
  expect(choose).toThrow("Cannot use HTTPS_PROXY");
  expect(choose).not.toThrow("hunter2");
});
