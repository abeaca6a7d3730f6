/** The interfaces that Workers KV's clients use. Their client here is node:http, so compare them with the rows `http-`. */

import { KEYS, keyOf, SMALL, textOf } from "../calls.ts";
import { filled } from "../data.ts";
import type { Row } from "../row.ts";

const REST = "/client/v4/accounts/any/storage/kv/namespaces";
const FORM = { "content-type": "multipart/form-data; boundary=b" };

function keyRows(name: string, path: string, headers: Record<string, string> = {}): Row[] {
  return (["GET", "PUT"] as const).map((method) => ({
    name: `${name}-${method.toLowerCase()}`,
    ...SMALL,
    gyre: (gyre) => ({
      call: (serial) =>
        gyre.http(
          method,
          path + keyOf(serial),
          method === "PUT" ? textOf(serial) : undefined,
          headers,
        ),
    }),
  }));
}

function formOf(fields: Record<string, string>): string {
  const parts = Object.entries(fields).map(
    ([name, value]) => `--b\r\nContent-Disposition: form-data; name="${name}"\r\n\r\n${value}\r\n`,
  );
  return `${parts.join("")}--b--\r\n`;
}

export const HTTP_ROWS: readonly Row[] = [
  ...keyRows("http", "/v1/kv/default/"),
  ...keyRows("binding", "/", { "gyre-binding": "default" }),
  ...keyRows("rest", `${REST}/default/values/`),
  {
    name: "rest-put-form",
    ...SMALL,
    gyre: (gyre) => ({
      call(serial) {
        const body = formOf({ value: textOf(serial), metadata: "{}" });
        return gyre.http("PUT", `${REST}/default/values/${keyOf(serial)}`, body, FORM);
      },
    }),
  },
  {
    name: "rest-list-1k",
    async gyre(gyre) {
      await filled(gyre, 100_000);
      return { call: () => gyre.http("GET", `${REST}/n100000/keys`) };
    },
  },
  {
    name: "rest-bulk-put-1k/key",
    keys: KEYS,
    gyre: (gyre) => ({
      call(serial) {
        const items = Array.from({ length: KEYS }, (_, index) => ({
          key: keyOf(index),
          value: textOf(serial),
        }));
        const headers = { "content-type": "application/json" };
        return gyre.http("PUT", `${REST}/default/bulk`, JSON.stringify(items), headers);
      },
    }),
  },
];
