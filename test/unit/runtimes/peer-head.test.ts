import { expect, test } from "bun:test";
import { parseHead, parseResponseHead } from "../../../runtimes/peer-transport/peer-head.ts";

const parseBoth = (fields: string): unknown[] => [
  parseHead(`POST / HTTP/1.1\r\n${fields}\r\n`, 100),
  parseResponseHead(`HTTP/1.1 200 \r\n${fields}\r\n`),
];

// A proxy could take each of these for a message of another length.
test.each([
  "content-length: 7\r: 7",
  "content-length: 1:5",
  "content-length: -5",
  "content-length : 5",
  "content-length: 5\r\n 0",
  "content-length: 5\r\ncontent-length: 6",
  "via: a\ncontent-length: 5",
  "transfer-encoding : chunked",
])("a head with %j is refused", (fields) => {
  expect(parseBoth(fields)).toEqual([400, undefined]);
});

test("fields are read as a proxy may write them", () => {
  const fields =
    "Content-Length:5 \r\nGyre-Auth: a \r\nConnection: upgrade, Close\r\nx-gyre-tls: 1";
  const read = { bodyBytes: 5, auth: "a", keepsConnection: false };
  expect(parseBoth(fields)).toMatchObject([
    { ...read, knowsTls: false },
    { ...read, offersTls: false },
  ]);
});
