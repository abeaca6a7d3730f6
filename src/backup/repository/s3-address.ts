/** Finds a bucket and its credentials from `s3://BUCKET/PREFIX` and the `AWS_*` variables. Nothing else is asked. */
import { orNull } from "../../core/base/or-null.ts";
import { usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";

const BUCKET = /^[a-z0-9][a-z0-9._-]{1,61}[a-z0-9]$/i;
/** A bucket with a dot matches no wildcard certificate. */
const HOST_LABEL = /^[a-z0-9-]+$/;
/** Leaves room for the repository's own names within S3's limit of 1,024 bytes. */
const PREFIX_CHARACTERS_MAX = 200;

export interface S3Address {
  readonly bucket: string;
  /** The URL of the bucket, without a slash at its end. */
  readonly url: string;
  /** Null unless the given endpoint has the bucket's name in its host or path, which may also be by chance. */
  readonly endpointWithoutBucket: string | null;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
  readonly region: string;
  readonly credentials: {
    readonly accessKeyId: string;
    readonly secretAccessKey: string;
    readonly sessionToken?: string;
  };
}

export function isS3(place: string): boolean {
  return /^s3:/i.test(place);
}

/** @throws CliError (usage) */
export function s3Address(environment: Platform["environment"], place: string): S3Address {
  const variable = (name: string): string | undefined => environment[name]?.trim() || undefined;
  const [, bucket = "", path = ""] = /^s3:\/\/([^/]*)\/?(.*?)\/*$/is.exec(place) ?? [];
  const folders = path === "" ? [] : path.split("/");
  const isPlain = (folder: string): boolean => !/^\.{0,2}$|[\p{Cc}\p{Cs}\\]/u.test(folder);
  if (!BUCKET.test(bucket) || !folders.every(isPlain) || path.length > PREFIX_CHARACTERS_MAX) {
    // The text is not repeated, because it may hold a password.
    throw usageError(
      "Cannot read the S3 address, want s3://BUCKET or s3://BUCKET/PREFIX. The server goes into AWS_ENDPOINT_URL",
    );
  }
  const region = variable("AWS_REGION") ?? variable("AWS_DEFAULT_REGION") ?? "us-east-1";
  if (!/^[\w-]+$/.test(region)) {
    throw usageError(`Cannot use the region ${JSON.stringify(region)}, want one like eu-central-1`);
  }
  return {
    bucket,
    url: bucketUrl(variable, bucket, region),
    endpointWithoutBucket: withoutBucket(givenEndpoint(variable), bucket),
    prefix: folders.map((folder) => `${folder}/`).join(""),
    region,
    credentials: credentialsOf(variable),
  };
}

type Variables = (name: string) => string | undefined;

function credentialsOf(variable: Variables): S3Address["credentials"] {
  const names = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
  const [accessKeyId, secretAccessKey, sessionToken] = names.map(variable);
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    throw usageError(
      `Cannot use S3 without ${names[0]} and ${names[1]} in the environment. Profiles and instance roles are not read`,
    );
  }
  const wrong = names.find((name) => /[^!-~]/.test(variable(name) ?? ""));
  if (wrong !== undefined) throw usageError(`Cannot use ${wrong}, want ASCII without spaces`);
  return { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) };
}

function givenEndpoint(variable: Variables): string | undefined {
  return variable("AWS_ENDPOINT_URL_S3") ?? variable("AWS_ENDPOINT_URL");
}

/** REQUIRES: the endpoint is a URL. */
function withoutBucket(endpoint: string | undefined, bucket: string): string | null {
  if (endpoint === undefined) return null;
  const { protocol, host, origin, pathname } = new URL(endpoint);
  const folders = pathname.split("/");
  if (folders.includes(bucket)) return origin + folders.slice(0, folders.indexOf(bucket)).join("/");
  return host.startsWith(`${bucket}.`) ? `${protocol}//${host.slice(bucket.length + 1)}` : null;
}

function bucketUrl(variable: Variables, bucket: string, region: string): string {
  const given = givenEndpoint(variable);
  const domain = region.startsWith("cn-") ? "amazonaws.com.cn" : "amazonaws.com";
  const url = orNull(() => new URL(given ?? `https://s3.${region}.${domain}`));
  if (url === null || !/^https?:$/.test(url.protocol) || url.href !== url.origin + url.pathname) {
    throw usageError("Cannot use AWS_ENDPOINT_URL, want a URL like https://s3.example.com");
  }
  const usual = given === undefined && HOST_LABEL.test(bucket) ? "virtual" : "path";
  const style = variable("AWS_S3_ADDRESSING_STYLE") ?? usual;
  const path = url.pathname.replace(/\/+$/, "");
  if (style === "path") return `${url.origin}${path}/${bucket}`;
  const virtual = `${url.protocol}//${bucket}.${url.host}${path}`;
  if (style === "virtual" && URL.canParse(virtual)) return virtual;
  throw usageError(
    `Cannot use AWS_S3_ADDRESSING_STYLE ${JSON.stringify(style)}, want path, or virtual for a server with a host name`,
  );
}
