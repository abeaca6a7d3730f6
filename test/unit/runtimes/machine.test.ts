/** The files and certificates of `gyre setup`, in a temporary directory. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createMachine } from "../../../runtimes/cli/machine.ts";
import { makeAuthority, makeCertificate } from "../../support/certificates.ts";

const directory = mkdtempSync(join(tmpdir(), "gyre-machine-"));
const at = (name: string) => join(directory, name);
const machine = createMachine({ runtime: "node", entries: null });
/** The command refuses Deno. */
const isDeno = process.versions["deno"] !== undefined;
afterAll(() => rmSync(directory, { recursive: true }));

test.skipIf(isDeno)("an exclusive file is never replaced, and a link is not followed", async () => {
  const secret = {
    path: at("etc/secret"),
    content: "one",
    mode: 0o600,
    isExclusive: true,
  } as const;
  await machine.install(secret);
  await expect(machine.install({ ...secret, content: "two" })).rejects.toThrow("exists");
  const copy = { path: at("etc/copy"), content: { copyOf: secret.path }, mode: 0o755 };
  symlinkSync(secret.path, copy.path);
  expect(await machine.isInstalled(copy)).toBe(false);
  await machine.install(copy);
  expect(await machine.isInstalled(copy)).toBe(true);
  expect(await machine.isInstalled({ ...copy, content: "two" })).toBe(false);
  expect([readFileSync(secret.path, "utf8"), statSync(secret.path).mode & 0o777]).toEqual([
    "one",
    0o600,
  ]);
  expect(readdirSync(at("etc")).sort()).toEqual(["copy", "secret"]);
});

test.skipIf(isDeno)("a wrong certificate is refused with its cause", async () => {
  makeAuthority(directory, "ca");
  makeCertificate(directory, "good", "ca", {}, "IP:10.0.0.1");
  makeCertificate(directory, "old", "ca", { days: -1 });
  const read = (cert: string, key: string, url = "https://10.0.0.1:7443") =>
    machine.readCertificate({ certFile: at(cert), keyFile: at(key) }, url);
  expect((await read("good.pem", "good.key")).url).toBe("https://10.0.0.1:7443");
  expect((await read("good.pem", "good.key", "https://10.0.0.2:7443")).url).toBeNull();
  await expect(read("good.pem", "old.key")).rejects.toThrow("does not belong");
  await expect(read("old.pem", "old.key")).rejects.toThrow("expired");
  await expect(read("none.pem", "good.key")).rejects.toThrow("Cannot read --https-cert");
});
