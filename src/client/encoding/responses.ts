import { type KeptNumbers, parseJson } from "../../core/encoding/json-numbers.ts";
import { type ClientError, GyreConnectionError } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import type {
  AddResult,
  BatchOperation,
  BatchResult,
  GetResult,
  GyreStream,
  GyreValue,
  Resolver,
  TakenValue,
  TouchResult,
  Unchanged,
  WriteResult,
} from "../contract/types.ts";
import {
  CONTENT_TYPE,
  decodeEtag,
  decodeMetadata,
  fromBase64,
  fromUtf8,
  JSON_TYPE,
  REVISION,
} from "../contract/wire.ts";
import { errorOf, jsonOf } from "../transport/failures.ts";
import { Result, resolved, Value } from "./content.ts";

export function readGetResponse(
  response: HttpResponse,
  numbers: KeptNumbers,
  key: string,
  resolve?: Resolver,
): GetResult {
  const { headers, status } = response;
  const context = contextOf(response);
  const contentType = headers.get(CONTENT_TYPE) ?? "application/octet-stream";
  if (status === 404) {
    // A missing key is a result. A missing namespace, or a server that is not Gyre, is an error.
    const error = errorOf(response);
    if (error.wrongAddress || error.code !== "not_found") throw error;
    return { status: "missing", context };
  }
  const found = { status: "found", etag: etagOf(response) ?? "", context } as const;
  if (status === 300) {
    const read = readJson(response, numbers, "siblings") as { readonly siblings: WireSibling[] };
    const values = readSiblings(read.siblings, key);
    if (resolve === undefined) return { ...found, status: "siblings", values };
    return { ...found, siblings: values.length, value: resolved(values, resolve, key) };
  }
  const siblings = headers.get("gyre-siblings");
  // Some web servers return one HTML page for every URL. Cross-origin, the browser may hide our header.
  if (siblings === null && !response.hidesHeaders && contentType.startsWith("text/html"))
    throw errorOf(response);
  return {
    ...found,
    siblings: Number(siblings ?? 1),
    ...revisionOf(response),
    value: new Value(
      {
        bytes: response.body,
        contentType,
        metadata: decodeMetadata(headers.get("gyre-metadata"), numbers),
        expires: numberOf(response, "gyre-expires"),
      },
      key,
    ),
  };
}

function contextOf({ headers }: HttpResponse): string | null {
  return headers.get("gyre-context");
}

function etagOf({ headers }: HttpResponse): string | null {
  return decodeEtag(headers.get("etag"));
}

function numberOf({ headers }: HttpResponse, name: string): number | null {
  const text = headers.get(name);
  return text === null ? null : Number(text);
}

/** Results of other kinds of namespace lack the field. */
function revisionOf(response: HttpResponse): { readonly revision?: number } {
  const revision = numberOf(response, REVISION);
  return revision === null ? {} : { revision };
}

/** What the response to an add or a touch says of the key. */
function readKeyState(response: HttpResponse): Omit<AddResult, "value"> {
  return {
    revision: numberOf(response, REVISION),
    etag: etagOf(response),
    expires: numberOf(response, "gyre-expires"),
  };
}

/** Reads the response to a write. If it is a success and `read` fails, the error says that the write may be stored. */
export function readSuccess<T>(response: HttpResponse, read: (response: HttpResponse) => T): T {
  try {
    return read(response);
  } catch (error) {
    throw response.status < 300 ? unreadableError(response) : error;
  }
}

/**
 * For the success of a write that cannot be read. A proxy that ends a body by closing its connection can cut it
 * without an error, which is reported like any other lost response.
 */
export function unreadableError(response: HttpResponse): ClientError {
  const { headers, endpoint } = response;
  const isJson = headers.get(CONTENT_TYPE)?.startsWith(JSON_TYPE) === true;
  const isCut = isJson ? Object.keys(jsonOf(response)).length === 0 : headers.has(REVISION);
  if (isCut) return new GyreConnectionError(endpoint, { cause: "the response was cut" });
  return Object.assign(errorOf(response), { indeterminate: true });
}

export function readWritten(response: HttpResponse): WriteResult {
  return {
    context: contextOf(response),
    etag: etagOf(response),
    siblings: numberOf(response, "gyre-siblings") ?? 1,
    ...revisionOf(response),
  };
}

export function readSum(response: HttpResponse): AddResult {
  const value = Number.parseInt(fromUtf8(response.body), 10);
  if (Number.isNaN(value)) throw errorOf(response);
  return { value, ...readKeyState(response) };
}

export function readTouched(response: HttpResponse, key: string): TouchResult | undefined {
  if (response.status === 204) return readKeyState(response) as TouchResult;
  if (readGetResponse(response, "value", key).status === "missing") return undefined;
  throw errorOf(response);
}

export function readTaken(
  response: HttpResponse,
  numbers: KeptNumbers,
  key: string,
): TakenValue | undefined {
  const [value] = liveValues(readGetResponse(response, numbers, key));
  return value && (Object.assign(value, revisionOf(response)) as TakenValue);
}

export function readUnchanged(response: HttpResponse): Unchanged {
  const etag = etagOf(response) ?? "";
  return { status: "unchanged", etag, context: contextOf(response) };
}

/** `parse` reads the response like that of any get. Only siblings come as bytes, and not as a stream. */
export function readStream(response: HttpResponse, parse: () => GetResult): GyreStream | undefined {
  try {
    const got = parse();
    if (got.status === "missing") return undefined;
    const { bytes, ...fields } = liveValues(got)[0] as GyreValue;
    const body = response.stream ?? new Blob([bytes]).stream();
    return { ...fields, body, etag: got.etag, context: got.context };
  } catch (error) {
    response.stream?.cancel().catch(() => undefined);
    throw error;
  }
}

export function readBatch(
  response: HttpResponse,
  numbers: KeptNumbers,
  operations: readonly BatchOperation[],
): BatchResult[] {
  const read = (): BatchResult[] => {
    const { results } = readJson(response, numbers, "results") as {
      readonly results: BatchResult[];
    };
    return operations.map(({ op, key }, i) => {
      const result = results[i];
      if (!result?.status) throw errorOf(response);
      // The refusal of a repeated write says nothing about its earlier attempt. A node that hits a bug may have got
      // anywhere, whether or not its item says so.
      const isUncertain = op !== "get" && (response.isRepeat || result.status === 500);
      return resultOf(result, response, key, isUncertain);
    });
  };
  return operations.every(({ op }) => op === "get") ? read() : readSuccess(response, read);
}

export function resultOf(
  fields: BatchResult,
  response: HttpResponse,
  key: string | undefined,
  isUncertain?: boolean,
): BatchResult {
  const error = isUncertain && fields.error;
  return new Result(
    error ? { ...fields, error: { ...error, indeterminate: true } } : fields,
    response,
    key,
  );
}

export interface WireSibling {
  readonly value: string;
  readonly contentType: string;
  readonly metadata?: unknown;
  readonly expires?: number | null;
  /** When it was written. */
  readonly stamp: number;
}

/** Newest first. */
export function readSiblings(siblings: WireSibling[], key: string): GyreValue[] {
  return siblings.sort((a, b) => b.stamp - a.stamp).map((sibling) => readSibling(sibling, key));
}

export function readSibling(sibling: Omit<WireSibling, "stamp">, key: string): GyreValue {
  return new Value(
    {
      bytes: fromBase64(sibling.value),
      contentType: sibling.contentType,
      metadata: sibling.metadata ?? undefined,
      expires: sibling.expires ?? null,
    },
    key,
  );
}

export function liveValues(result: GetResult): readonly GyreValue[] {
  if (result.status === "found") return [result.value];
  return result.status === "siblings" ? result.values : [];
}

/** Parses a JSON response. It must have an array named `list`, which rules out responses of other programs. */
export function readJson(response: HttpResponse, numbers: KeptNumbers, list: string): object {
  try {
    const read = parseJson(fromUtf8(response.body), numbers) as Readonly<Record<string, unknown>>;
    if (Array.isArray(read[list])) return read;
  } catch {
    // Probably a web server's catch-all page. The error below is more useful than the parser's.
  }
  throw errorOf(response);
}
