import { describe, expect, test } from "bun:test";
import { s3Address } from "../../../../src/backup/repository/s3-address.ts";
import { S3Store } from "../../../../src/backup/repository/s3-store.ts";
import {
  BucketFetchError,
  type BucketRequest,
} from "../../../../src/program/platform/bucket-fetch.ts";
import { createFakePlatform } from "../../../support/cli-platform.ts";
import { FakeS3, s3Error } from "../../../support/fake-s3.ts";

const KEYS = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
const BYTES = Uint8Array.of(1, 2, 3);

function open(place = "s3://bucket/a & b's+é", environment = {}) {
  const [platform, s3] = [createFakePlatform(), new FakeS3()];
  s3.attach(platform);
  Object.assign(platform.environment, environment);
  const options = { retryBudgetMs: 10_000, stallMs: 5_000, isStopped: () => false };
  const store = new S3Store(platform, place, options);
  return { platform, s3, store };
}

describe("the address", () => {
  const local = { AWS_ENDPOINT_URL: "http://minio:9000/" };
  test.each([
    ["s3://data", {}, "https://data.s3.us-east-1.amazonaws.com"],
    ["s3://a.b/p", { AWS_REGION: "eu-west-1" }, "https://s3.eu-west-1.amazonaws.com/a.b"],
    ["s3://data/", local, "http://minio:9000/data"],
    ["s3://data", { ...local, AWS_S3_ADDRESSING_STYLE: "virtual" }, "http://data.minio:9000"],
    ["s3://data", { ...local, AWS_ENDPOINT_URL_S3: "https://s3.test" }, "https://s3.test/data"],
  ])("of %s with %j is %s", (place, environment, url) => {
    expect(s3Address({ ...KEYS, ...environment }, place).url).toBe(url);
  });

  test.each([
    ["s3://data/a/../b", {}, "want s3://BUCKET"],
    ["s3://id:hunter2@data/p", {}, "want s3://BUCKET"],
    ["s3:/data", {}, "want s3://BUCKET"],
    ["s3://data", { AWS_SECRET_ACCESS_KEY: "" }, "without AWS_ACCESS_KEY_ID"],
    ["s3://data", { AWS_SESSION_TOKEN: "hunter2\nb" }, "Cannot use AWS_SESSION_TOKEN"],
    ["s3://data", { AWS_ENDPOINT_URL: "minio:9000" }, "Cannot use AWS_ENDPOINT_URL"],
    ["s3://data", { AWS_ENDPOINT_URL: "http://a:hunter2@minio" }, "Cannot use AWS_ENDPOINT_URL"],
    ["s3://data", { AWS_REGION: "x.test/" }, "Cannot use the region"],
    ["s3://data", { AWS_S3_ADDRESSING_STYLE: "host" }, "want path, or virtual"],
  ])("%s with %j is refused, without repeating a secret", (place, environment, message) => {
    const parse = () => s3Address({ ...KEYS, ...environment }, place);
    expect(parse).toThrow(message);
    expect(parse).not.toThrow("hunter2");
  });
});

test("a listing follows all pages, and shows only the folder's own names", async () => {
  const { store } = open();
  for (const name of ["f/1", "f/2", "f/3&4", "f/x/1", "f/x/2", "f/y/1", "fg/1"]) {
    await store.put(name, BYTES);
  }
  await store.remove("f/2");
  expect(await store.list("f")).toEqual({ objects: ["1", "3&4"], folders: ["x", "y"] });
  expect([await store.get("f/1"), await store.get("f/2")]).toEqual([BYTES, undefined]);
});

test("a listing tells the sizes of objects, and the server's time", async () => {
  const { s3, store } = open();
  for (const name of ["f/1", "f/x/1"]) await store.put(name, BYTES);
  expect(store.timeMs()).toBeUndefined();
  const date = "Fri, 01 Jan 2027 12:00:00 GMT";
  s3.intercept = (_, serve) => new Response(serve().body, { headers: { date } });
  expect([...(await store.inspect("f"))]).toEqual([["1", { bytes: 3, tag: expect.any(String) }]]);
  expect(store.timeMs()).toBe(Date.parse(date));
});

test.each<[string, () => Response]>([
  ["throttling", () => s3Error(503, "SlowDown")],
  ["R2's throttling", () => s3Error(429, "TooManyRequests")],
  ["R2's lost client", () => s3Error(400, "ClientDisconnect")],
  ["a body that was cut off", () => s3Error(400, "IncompleteBody")],
  ["a body that was altered", () => s3Error(400, "BadDigest")],
  ["an unknown error of Cloudflare's edge", () => new Response("<html>", { status: 520 })],
  ["a timeout of Cloudflare's edge", () => new Response("<html>", { status: 524 })],
  ["an error inside a 200", () => s3Error(200, "InternalError")],
  ["a response that is cut off", () => new Response("<ListBucketResult><IsTruncated>false")],
  ["a broken connection", () => JSON.parse("")],
])("a put and a listing outlast %s", async (_name, fail) => {
  const { s3, store } = open();
  s3.intercept = (_, serve) => (s3.requests.length % 3 === 0 ? serve() : fail());
  await store.put("f/1", BYTES);
  expect((await store.list("f")).objects).toEqual(["1"]);
});

test.each([
  ["the same bytes", BYTES, "stored"],
  ["other bytes", Uint8Array.of(1, 2, 4), "a lock rule"],
  ["nothing", undefined, "a lock rule"],
])("the refused retry of a put is judged by the object: %s", async (_, stored, outcome) => {
  const { s3, store } = open("s3://bucket");
  if (stored !== undefined) s3.objects.set("1", stored);
  const responses = [new Response("", { status: 524 }), s3Error(403, "ObjectLockedByBucketPolicy")];
  s3.intercept = (_, serve) => responses.shift() ?? serve();
  expect(await store.put("1", BYTES).then(() => "stored", String)).toContain(outcome);
  expect(s3.requests.map(({ method }) => method)).toEqual(["PUT", "PUT", "GET"]);
});

test("a wrong clock is corrected by the server's", async () => {
  const { s3, store } = open();
  const date = "Fri, 01 Jan 2027 12:00:00 GMT";
  s3.intercept = ({ headers }, serve) =>
    headers.get("x-amz-date") === "20270101T120000Z"
      ? serve()
      : s3Error(403, "RequestTimeTooSkewed", { date });
  await store.put("1", BYTES);
  await store.get("1");
  expect(s3.requests).toHaveLength(3);
});

test.each<[() => Response, string]>([
  [() => s3Error(403, "InvalidAccessKeyId"), "It is <InvalidAccessKeyId>. Check AWS_ACCESS_KEY_ID"],
  [() => s3Error(404, "NoSuchBucket"), "there is no bucket bucket at http://127.0.0.1:9000"],
  [
    () => s3Error(301, "PermanentRedirect", { "x-amz-bucket-region": "eu-west-1" }),
    "Set AWS_REGION=eu-west-1",
  ],
  [() => new Response("<html>", { status: 404 }), "has responded with the status 404"],
])("a refusal is explained, and not repeated: %#", async (respond, message) => {
  const { s3, store } = open();
  s3.intercept = respond;
  await expect(store.get("1")).rejects.toThrow(message);
  expect(s3.requests).toHaveLength(1);
});

test("a listing that names the same page again ends", async () => {
  const { s3, store } = open();
  const page = "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>";
  s3.intercept = () => new Response(`<ListBucketResult>${page}</ListBucketResult>`);
  await expect(store.list("f")).rejects.toThrow("names no next page");
});

test("a put has the checksum that Object Lock demands, and signs it", async () => {
  const { s3, store } = open();
  await store.put("1", BYTES);
  const headers = s3.requests[0]?.headers;
  expect(headers?.get("content-md5")).toBe("Uonfc331cyb83SJZevsfrA==");
  expect(headers?.get("authorization")).toContain("SignedHeaders=content-md5;");
});

test.each([
  ["http://127.0.0.1:9000/bucket/", "includes the bucket: if so, use http://127.0.0.1:9000"],
  ["https://bucket.s3.test", "includes the bucket: if so, use https://s3.test"],
  ["https://s3.test/other", "AWS_ENDPOINT_URL names only the server"],
])("the endpoint %s is named as the fault", async (endpoint, message) => {
  const { platform, store } = open(undefined, { AWS_ENDPOINT_URL: endpoint });
  platform.servers.set(new URL(endpoint).origin, async () => s3Error(404, "NoSuchKey"));
  await expect(store.list("f")).rejects.toThrow(message);
});

describe("a request without a response", () => {
  const SECURE = { AWS_ENDPOINT_URL: "https://s3.test", HTTPS_PROXY: "http://me:hunter2@proxy:1" };

  function failing(error: Error, environment: object = SECURE) {
    const { platform, store } = open(undefined, environment);
    const requests: BucketRequest[] = [];
    Object.assign(platform, {
      fetchBucket: (_: string, request: BucketRequest) => {
        requests.push(request);
        return Promise.reject(error);
      },
    });
    return { platform, requests, message: () => store.get("1").catch(({ message }) => message) };
  }

  test.each<[BucketFetchError["kind"], string, boolean]>([
    ["stalled", "through the proxy http://proxy:1 of HTTPS_PROXY", true],
    ["proxy-refused", "add s3.test to NO_PROXY", false],
    ["untrusted", "set AWS_CA_BUNDLE", false],
    ["stopped", "stopped while waiting", false],
  ])("is explained when it is %s", async (kind, advice, isRetried) => {
    const { platform, requests, message } = failing(new BucketFetchError(kind, "why"));
    const said = await message();
    expect(said).toContain(advice);
    expect(said + platform.errText()).not.toContain("hunter2");
    expect(requests[0]).toMatchObject({ proxy: `${SECURE.HTTPS_PROXY}/`, stallMs: 5_000 });
    expect([requests.length > 1, platform.errText() !== ""]).toEqual([isRetried, isRetried]);
  });

  test("has trusted the certificates of AWS_CA_BUNDLE in their strict form", async () => {
    const run = failing(new Error("sent"), { ...SECURE, AWS_CA_BUNDLE: "ca.pem" });
    const block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----";
    await run.platform.files.writeText("ca.pem", `${block}\ufeff${block}`);
    await run.message();
    expect(run.requests[0]?.authorities).toBe(`${block}\n${block}\n`);
  });

  test.each([
    [undefined, "ca.pem does not exist"],
    ["text", "ca.pem holds no certificate"],
  ])("is not sent with an AWS_CA_BUNDLE of %j", async (text, fault) => {
    const run = failing(new Error("sent"), { ...SECURE, AWS_CA_BUNDLE: "ca.pem" });
    if (text !== undefined) await run.platform.files.writeText("ca.pem", text);
    expect([await run.message(), run.requests]).toEqual([expect.stringContaining(fault), []]);
  });
});
