/** Requests to every route of Cloudflare's REST API and of workerd's KV binding, through the app. */
import assert from "node:assert/strict";
import { send, URL_WORDS, world } from "../app.ts";
import { JSON_WORDS } from "../mutate.ts";
import type { Target } from "../target.ts";

export const NAMESPACES = "/client/v4/accounts/a/storage/kv/namespaces";

/** An input is `METHOD TARGET`, a header value and the body, one per line. Each has only bytes that HTTP allows. */
const INPUT = /^([A-Z]+) ([!-~]*)\n([\t -~\x80-\xff]*)\n/;
const WORDS = [
  ...[...URL_WORDS, ...JSON_WORDS, "HEAD", "DELETE", "atomic", "bulk", "%2e"],
  ...["&cursor=AQID", "&expiration=1800000000", "&prefix="],
];
const BULK_GET = '{"keys":["k","é"],"type":"json","withMetadata":true,"cacheTtl":60}';

interface Protocol {
  readonly base: string;
  readonly requests: readonly (readonly [line: string, header?: string, body?: string])[];
  headers(value: string): Record<string, string>;
}

function requestTarget({ base, requests, headers }: Protocol): Target {
  return {
    samples: requests.map(([line, header = "", body = ""]) =>
      Buffer.from(`${line}\n${header}\n${body}`),
    ),
    words: WORDS,
    isDeliverable: (input) => INPUT.test(input.toString("latin1")),
    check: async (input, random) => {
      const [head = "", method = "", path, value = ""] = INPUT.exec(input.toString("latin1")) ?? [];
      const request = { method, target: base + path, headers: headers(value.trim()) };
      const response = await send(request, input.subarray(head.length), random);
      assert(response.ok || world.store.puts.length === 0, "a refused request wrote something");
      const isKept = world.layout?.namespaces.some(({ name }) => name === "atomic");
      assert(isKept || /^DELETE \/atomic[?\n]/.test(head), "another path deleted the namespace");
      return response.ok;
    },
  };
}

export const cloudflareRest = requestTarget({
  base: NAMESPACES,
  headers: (value) => (value === "" ? {} : { "content-type": value }),
  requests: [
    ["GET ?page=1&per_page=20&order=title&direction=desc"],
    ["POST ", "", '{"title":"My café"}'],
    ["GET /default"],
    ["PUT /atomic", "", '{"title":"renamed"}'],
    ["DELETE /atomic"],
    ["GET /default/values/k"],
    ["GET /default/metadata/k"],
    ["PUT /default/values/a%2Fb?expiration_ttl=60", "text/plain", "v"],
    [
      "PUT /default/values/k?expiration=1800000000",
      'multipart/form-data; charset=utf-8; boundary="b"',
      '--b\r\nContent-Disposition: form-data; name="value"\r\n\r\nv\r\n--b--',
    ],
    ["DELETE /atomic/values/k"],
    ["GET /default/keys?prefix=k&limit=10"],
    ["PUT /default/bulk", "", '[{"key":"a","value":"b"}]'],
    ["DELETE /default/bulk", "", '["k"]'],
    ["POST /default/bulk/delete", "", '["k"]'],
    ["POST /default/bulk/get", "", BULK_GET],
  ],
});

export const cloudflareBinding = requestTarget({
  base: "/",
  headers: (value) => ({
    "gyre-binding": "default",
    ...(value !== "" && { "cf-kv-metadata": value }),
  }),
  requests: [
    ["GET k?urlencoded=true&cache_ttl=60"],
    ["PUT a%2F%C3%A9?urlencoded=true&expiration_ttl=60", '{"a":["é",1.0]}', "v"],
    ["DELETE k?urlencoded=true"],
    ["GET ?prefix=k&key_count_limit=5"],
    ["POST bulk/get", "", BULK_GET],
  ],
});
