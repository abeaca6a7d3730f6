import { describe, expect, test } from "bun:test";
import { s3Address } from "../../../src/cli/repository/s3-address.ts";
import { S3Store } from "../../../src/cli/repository/s3-store.ts";
import { createFakePlatform } from "../../support/cli-platform.ts";
import { FakeS3, s3Error } from "../../support/fake-s3.ts";

const KEYS = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
const BYTES = Uint8Array.of(1, 2, 3);

function open(place = "s3://bucket/a & b's+é") {
  const [platform, s3] = [createFakePlatform(), new FakeS3()];
  s3.attach(platform);
  const store = new S3Store(platform, place, { retryBudgetMs: 10_000, isStopped: () => false });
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
  ["an error inside a 200", () => s3Error(200, "InternalError")],
  ["a response that is cut off", () => new Response("<ListBucketResult><IsTruncated>false")],
  ["a broken connection", () => JSON.parse("")],
])("a put and a listing outlast %s", async (_name, fail) => {
  const { s3, store } = open();
  s3.intercept = (_, serve) => (s3.requests.length % 3 === 0 ? serve() : fail());
  await store.put("f/1", BYTES);
  expect((await store.list("f")).objects).toEqual(["1"]);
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
