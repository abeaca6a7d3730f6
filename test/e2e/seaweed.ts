/** A real S3 server on loopback: SeaweedFS, with one bucket, a user who may write and one who may only read. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { AwsClient } from "aws4fetch";
import { freeDevPort } from "./dev-cluster.ts";
import { until } from "./requests.ts";

export const BUCKET = "backups";
const SERVICES = ["master", "volume", "filer", "s3"];
const USERS = { writer: ["Admin"], reader: ["Read", "List"] } as const;
/** It stops by itself, even if this process is killed. */
const LIFE_SECONDS = 7_200;

export interface Seaweed {
  environment(user: keyof typeof USERS): Readonly<Record<string, string>>;
  /** A request for an object of the bucket, as the writer. */
  fetch(name: string, init?: RequestInit): Promise<Response>;
  stop(): Promise<void>;
}

export async function startSeaweed(program: string, directory: string): Promise<Seaweed> {
  mkdirSync(directory);
  const identities = Object.entries(USERS).map(([name, actions]) => ({
    ...{ name, actions },
    credentials: [{ accessKey: name, secretKey: `secret-of-${name}` }],
  }));
  writeFileSync(join(directory, "s3.json"), JSON.stringify({ identities }));
  const first = (await freeDevPort(2 * SERVICES.length)) + 1;
  const ports = SERVICES.flatMap((name, at) => [
    `-${name}.port=${first + at}`,
    `-${name}.port.grpc=${first + SERVICES.length + at}`,
  ]);
  const flags = [
    ...[
      "server",
      "-s3",
      "-ip=127.0.0.1",
      "-ip.bind=127.0.0.1",
      "-master.telemetry=false",
      ...ports,
    ],
    ...["-dir=.", "-s3.config=s3.json", "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=1024"],
    ...["-volume.max=32", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"],
  ];
  const options = { cwd: directory, stdio: "ignore", detached: true } as const;
  const child = spawn("timeout", ["--signal=KILL", `${LIFE_SECONDS}`, program, ...flags], options);
  const exited = once(child, "exit");
  const url = `http://127.0.0.1:${first + SERVICES.indexOf("s3")}`;
  const client = new AwsClient({
    accessKeyId: "writer",
    secretAccessKey: "secret-of-writer",
    service: "s3",
    retries: 0,
  });
  const seaweed: Seaweed = {
    environment: (user) => ({
      AWS_ENDPOINT_URL: url,
      AWS_ACCESS_KEY_ID: user,
      AWS_SECRET_ACCESS_KEY: `secret-of-${user}`,
    }),
    fetch: (name, init) => client.fetch(`${url}/${BUCKET}/${name}`, init),
    stop: async () => {
      if (child.exitCode === null && child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
      await exited;
    },
  };
  try {
    await until("SeaweedFS to create the bucket", async () => {
      if (child.exitCode !== null) return true;
      return (await seaweed.fetch("", { method: "PUT" }).catch(() => null))?.ok || undefined;
    });
    if (child.exitCode !== null)
      throw new Error(`Cannot start ${program}: is SeaweedFS installed?`);
    return seaweed;
  } catch (error) {
    await seaweed.stop();
    throw error;
  }
}
