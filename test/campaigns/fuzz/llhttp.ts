/** The request parser of node:http, called directly: a server and a socket per input would be far slower. */
import { createRequire } from "node:module";

export interface WireRequest {
  readonly method: string;
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  /** One character per byte. */
  body: string;
}

const { HTTPParser, methods } = createRequire(import.meta.url)("node:_http_common");
const parser = new HTTPParser();

/** The complete requests before the first error. */
export function parseRequests(bytes: Uint8Array): WireRequest[] {
  const requests: WireRequest[] = [];
  let request: WireRequest;
  let early = { fields: [] as string[], target: "" };
  parser.initialize(HTTPParser.REQUEST, {});
  // A head with many fields is delivered in parts.
  parser[HTTPParser.kOnHeaders] = (fields: string[], target: string) => {
    early = { fields: [...early.fields, ...fields], target: early.target + target };
  };
  parser[HTTPParser.kOnHeadersComplete] = (
    ...[, , fields, method = 0, target]: [number, number, string[]?, number?, string?]
  ) => {
    const headers = joinFields(fields ?? early.fields);
    request = { method: methods[method], target: target ?? early.target, headers, body: "" };
    return 0;
  };
  parser[HTTPParser.kOnBody] = (part: Buffer) => (request.body += part.toString("latin1"));
  parser[HTTPParser.kOnMessageComplete] = () => {
    requests.push(request);
    early = { fields: [], target: "" };
  };
  parser.execute(bytes);
  return requests;
}

function joinFields(fields: readonly string[]): WireRequest["headers"] {
  const headers: Record<string, string> = {};
  for (let at = 0; at < fields.length; at += 2) {
    const name = (fields[at] as string).toLowerCase();
    headers[name] = (Object.hasOwn(headers, name) ? `${headers[name]}, ` : "") + fields[at + 1];
  }
  return headers;
}
