/** Certificates for tests, made with the system's openssl. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const CURVE = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"] as const;

const PROGRAM = "openssl";

/** @throws Error with its stderr if it fails. */
export function openssl(...args: string[]): void {
  execFileSync(PROGRAM, args, { stdio: ["ignore", "ignore", "pipe"] });
}

interface CertificateOptions {
  /** Default: 30. Negative for one that has expired. */
  readonly days?: number;
  /** More arguments of `openssl req`, such as `-addext`. */
  readonly request?: readonly string[];
  /** Replaces the arguments that choose a P-256 key. Not for an authority. */
  readonly key?: readonly string[];
  /** More arguments of `openssl x509`, such as `-sigopt`. Not for an authority. */
  readonly signing?: readonly string[];
}

/** An authority, whose certificate is `<name>.pem` in the directory. */
export function makeAuthority(
  directory: string,
  name: string,
  { days = 30, request = [] }: CertificateOptions = {},
): void {
  const files = ["-keyout", join(directory, `${name}.key`), "-out", join(directory, `${name}.pem`)];
  openssl(
    "req",
    "-x509",
    ...CURVE,
    ...files,
    "-days",
    `${days}`,
    "-subj",
    `/CN=${name}`,
    ...request,
  );
}

/** A certificate and its key, `<name>.pem` and `<name>.key`, signed by an authority of the same directory. */
export function makeCertificate(
  directory: string,
  name: string,
  authority: string,
  { days = 30, request = [], key = CURVE, signing = [] }: CertificateOptions = {},
  altName = `DNS:${name}`,
): void {
  const at = (file: string) => join(directory, file);
  const csr = at(`${name}.csr`);
  const names = ["-subj", `/CN=${name}`, "-addext", `subjectAltName=${altName}`];
  openssl("req", ...key, "-keyout", at(`${name}.key`), "-out", csr, ...names, ...request);
  const signer = ["-CA", at(`${authority}.pem`), "-CAkey", at(`${authority}.key`)];
  const signed = [...signer, ...signing, "-copy_extensions", "copy", "-days", `${days}`];
  openssl("x509", "-req", "-in", csr, ...signed, "-out", at(`${name}.pem`));
}

/** Runs the manual's commands in a new directory, which then has `ca.pem`, `node.pem` and `node.key`. */
export function makeAsDocumented(directory: string, edit = (commands: string) => commands): void {
  const page = readFileSync(join(import.meta.dirname, "../../docs/reference/security.md"), "utf8");
  const commands = /```sh\n([^`]*openssl req[^`]*)```/.exec(page)?.[1] ?? "";
  mkdirSync(directory);
  execFileSync("sh", ["-c", edit(commands)], {
    cwd: directory,
    stdio: ["ignore", "ignore", "pipe"],
  });
  cpSync(join(directory, "node-1"), directory, { recursive: true });
}
