/** A real S3 server on loopback, with one bucket, a user who may write and one who may only read. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { AwsClient } from "aws4fetch";
import { freeDevPort } from "../support/harness/dev-cluster.ts";
import { until } from "../support/harness/requests.ts";

export const BUCKET = "backups";
export const S3_SERVERS = ["seaweedfs", "minio"] as const;
const SEAWEED_SERVICES = ["master", "volume", "filer", "s3"];
/** It stops by itself, even if this process is killed. */
const LIFE_SECONDS = 7_200;

type Environment = Readonly<Record<string, string>>;

export interface S3Server {
  environment(user: "writer" | "reader"): Environment;
  /** A request for an object of the bucket, as the writer. */
  fetch(name: string, init?: RequestInit): Promise<Response>;
  stop(): Promise<void>;
}

interface Recipe {
  readonly url: string;
  readonly command: readonly string[];
  readonly environment: Environment;
  readonly bucketHeaders: Environment;
  /** Runs once the bucket exists. Returns the credentials of the reader. */
  prepare(writer: AwsClient): Promise<Environment>;
}

export async function startS3Server(
  kind: (typeof S3_SERVERS)[number],
  directory: string,
): Promise<S3Server> {
  mkdirSync(directory);
  const recipe = kind === "minio" ? await minio() : await seaweed(directory);
  const { url, command } = recipe;
  const child = spawn("timeout", ["--signal=KILL", `${LIFE_SECONDS}`, ...command], {
    cwd: directory,
    env: { PATH: process.env["PATH"], ...recipe.environment },
    stdio: "ignore",
    detached: true,
  });
  const exited = once(child, "exit");
  const stop = async (): Promise<void> => {
    if (child.exitCode === null && child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
    await exited;
  };
  const keys = { accessKeyId: "writer", secretAccessKey: secretOf("writer") };
  const writer = new AwsClient({ ...keys, service: "s3", retries: 0 });
  const fetch: S3Server["fetch"] = (name, init) => writer.fetch(`${url}/${BUCKET}/${name}`, init);
  try {
    await until(`${kind} to create the bucket`, async () => {
      if (child.exitCode !== null) return true;
      const create = { method: "PUT", headers: recipe.bucketHeaders };
      return (await fetch("", create).catch(() => null))?.ok || undefined;
    });
    if (child.exitCode !== null) throw new Error(`Cannot start ${command[0]}: is it on the PATH?`);
    const users = { writer: credentialsOf("writer"), reader: await recipe.prepare(writer) };
    return { environment: (user) => ({ AWS_ENDPOINT_URL: url, ...users[user] }), fetch, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

function secretOf(user: string): string {
  return `secret-of-${user}`;
}

function credentialsOf(user: string): Environment {
  return { AWS_ACCESS_KEY_ID: user, AWS_SECRET_ACCESS_KEY: secretOf(user) };
}

async function seaweed(directory: string): Promise<Recipe> {
  const users = { writer: ["Admin"], reader: ["Read", "List"] };
  const identities = Object.entries(users).map(([name, actions]) => ({
    name,
    actions,
    credentials: [{ accessKey: name, secretKey: secretOf(name) }],
  }));
  writeFileSync(join(directory, "s3.json"), JSON.stringify({ identities }));
  const first = (await freeDevPort(2 * SEAWEED_SERVICES.length)) + 1;
  const ports = SEAWEED_SERVICES.flatMap((name, at) => [
    `-${name}.port=${first + at}`,
    `-${name}.port.grpc=${first + SEAWEED_SERVICES.length + at}`,
  ]);
  return {
    url: `http://127.0.0.1:${first + SEAWEED_SERVICES.indexOf("s3")}`,
    command: [
      ...["weed", "server", "-s3", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"],
      ...["-master.telemetry=false", ...ports],
      ...["-dir=.", "-s3.config=s3.json", "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=1024"],
      ...["-volume.max=32", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"],
    ],
    environment: {},
    bucketHeaders: {},
    prepare: () => Promise.resolve(credentialsOf("reader")),
  };
}

/** Its bucket has Object Lock with a default retention, and its reader has temporary credentials. */
async function minio(): Promise<Recipe> {
  const address = `127.0.0.1:${(await freeDevPort(1)) + 1}`;
  const url = `http://${address}`;
  return {
    url,
    command: ["minio", "server", "--address", address, "--certs-dir", "certs", "data"],
    environment: {
      MINIO_ROOT_USER: "writer",
      MINIO_ROOT_PASSWORD: secretOf("writer"),
      HOME: ".",
      MINIO_UPDATE: "off",
      MINIO_BROWSER: "off",
      MINIO_CALLHOME_ENABLE: "off",
    },
    bucketHeaders: { "x-amz-bucket-object-lock-enabled": "true" },
    prepare: async (writer) => {
      const rule = "<DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>";
      const body = `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>${rule}</Rule></ObjectLockConfiguration>`;
      const headers = { "content-md5": createHash("md5").update(body).digest("base64") };
      const lock = { method: "PUT", headers, body };
      await textOf(await writer.fetch(`${url}/${BUCKET}?object-lock`, lock));
      return await temporaryReader(writer, url);
    },
  };
}

async function temporaryReader(writer: AwsClient, url: string): Promise<Environment> {
  const rights = { Action: ["s3:GetObject", "s3:ListBucket"], Resource: ["arn:aws:s3:::*"] };
  const policy = { Version: "2012-10-17", Statement: [{ Effect: "Allow", ...rights }] };
  const form = new URLSearchParams({
    Action: "AssumeRole",
    Version: "2011-06-15",
    DurationSeconds: `${LIFE_SECONDS}`,
    Policy: JSON.stringify(policy),
  });
  const xml = await textOf(
    await writer.fetch(url, {
      method: "POST",
      body: `${form}`,
      aws: { service: "sts" },
      headers: { "content-type": "application/x-www-form-urlencoded" },
    }),
  );
  const field = (name: string): string => new RegExp(`<${name}>([^<]*)`).exec(xml)?.[1] ?? "";
  return {
    AWS_ACCESS_KEY_ID: field("AccessKeyId"),
    AWS_SECRET_ACCESS_KEY: field("SecretAccessKey"),
    AWS_SESSION_TOKEN: field("SessionToken"),
  };
}

async function textOf(response: Response): Promise<string> {
  const text = await response.text();
  assert.ok(response.ok, text);
  return text;
}
