/** An S3 bucket in memory, for the CLI's fake platform. It checks a body's hash, but no signature. */
import { createHash } from "node:crypto";
import type { FakePlatform, FakeServer } from "./cli-platform.ts";

const S3_ORIGIN = "http://127.0.0.1:9000";
/** So that every listing has several pages. */
const PAGE_NAMES = 2;

type Request = Parameters<FakeServer>[0];

export function s3Error(status: number, code: string, headers: HeadersInit = {}): Response {
  const xml = `<?xml version="1.0"?>\n<Error><Code>${code}</Code><Message>It is &lt;${code}&gt;.</Message></Error>`;
  return new Response(xml, { status, headers });
}

export class FakeS3 {
  readonly objects: Map<string, Uint8Array>;
  readonly requests: Request[] = [];
  /** May respond in the bucket's place. `serve` lets the request take effect. */
  intercept: (request: Request, serve: () => Response) => Response | Promise<Response> = (
    _,
    serve,
  ) => serve();

  constructor(objects: ReadonlyMap<string, Uint8Array> = new Map()) {
    this.objects = new Map(objects);
  }

  attach(platform: FakePlatform): void {
    Object.assign(platform.environment, {
      AWS_ENDPOINT_URL: S3_ORIGIN,
      AWS_ACCESS_KEY_ID: "id",
      AWS_SECRET_ACCESS_KEY: "secret",
    });
    platform.servers.set(S3_ORIGIN, async (request) => {
      this.requests.push(request);
      return await this.intercept(request, () => this.#serve(request));
    });
  }

  #serve({ url, method, headers, body = new Uint8Array(0) }: Request): Response {
    const { pathname, searchParams } = new URL(url);
    const [, bucket, ...path] = decodeURIComponent(pathname).split("/");
    const name = path.join("/");
    if (bucket !== "bucket") return s3Error(404, "NoSuchBucket");
    if (headers.get("x-amz-content-sha256") !== createHash("sha256").update(body).digest("hex")) {
      return s3Error(400, "XAmzContentSHA256Mismatch");
    }
    const checksum = createHash("md5").update(body).digest("base64");
    // As a bucket with Object Lock does.
    if (method === "PUT" && headers.get("content-md5") !== checksum) {
      return s3Error(400, "InvalidRequest");
    }
    if (name === "") return this.#list(searchParams);
    if (method === "PUT") this.objects.set(name, body.slice());
    if (method === "DELETE") this.objects.delete(name);
    if (method !== "GET") return new Response(null, { status: method === "PUT" ? 200 : 204 });
    const bytes = this.objects.get(name);
    return bytes === undefined ? s3Error(404, "NoSuchKey") : new Response(bytes.slice());
  }

  #list(query: URLSearchParams): Response {
    const prefix = query.get("prefix") ?? "";
    const after = (query.get("continuation-token") ?? "").replace("a+b/=", "");
    const inside = [...this.objects.keys()].filter((name) => name.startsWith(prefix));
    const names = [
      ...new Set(
        inside.map((name) => name.slice(0, name.indexOf("/", prefix.length) + 1 || undefined)),
      ),
    ]
      .filter((name) => name > after)
      .sort();
    const page = names.slice(0, PAGE_NAMES);
    const element = (name: string, text: string) =>
      `<${name}>${text.replaceAll("&", "&amp;").replaceAll("'", "&#39;")}</${name}>`;
    const facts = (bytes: Uint8Array = new Uint8Array(0)) =>
      element("ETag", `"${createHash("md5").update(bytes).digest("hex")}"`) +
      element("Size", `${bytes.length}`);
    const items = page.map((name) =>
      name.endsWith("/")
        ? `<CommonPrefixes>${element("Prefix", name)}</CommonPrefixes>`
        : `<Contents>${element("Key", name)}${facts(this.objects.get(name))}</Contents>`,
    );
    const isTruncated = names.length > page.length;
    const next = isTruncated ? element("NextContinuationToken", `a+b/=${page.at(-1)}`) : "";
    return new Response(
      `<ListBucketResult xmlns="x">${element("Prefix", prefix)}${element("IsTruncated", `${isTruncated}`)}${next}${items.join("")}</ListBucketResult>`,
    );
  }
}
