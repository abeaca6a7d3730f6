/**
 * Bun resolves `.` and `..` in a request's URL, turns backslashes into slashes and replaces invalid UTF-8, so `a/../b`
 * would address the key `b`. It never shows the raw path, but its router matches that. So a route whose parameters are
 * the path's segments reveals them. No parameter matches an empty segment, and a wildcard hides what it matches, so
 * each shape of path needs a route of its own. A path of any other shape cannot be checked, and is refused.
 */
import { asLast } from "./drain-bun.ts";
import { problemResponse, REWRITTEN, UNCHECKABLE } from "./refusals.ts";

/** Bun's router stops at 100 segments, so a route that long also matches longer paths. A final slash adds one. */
const SEGMENTS_MAX = 98;
/** Of a path with one `//`, as in a key that is a URL. The number of its routes grows with the square of this. */
const SEGMENTS_WITH_EMPTY_MAX = 16;

type Handler = (request: Request) => Promise<Response> | Response;

/** The parameters are percent-decoded. */
type RoutedRequest = Request & { readonly params: Readonly<Record<string, string>> };

export interface Routing {
  readonly routes: Readonly<Record<string, (request: RoutedRequest) => ReturnType<Handler>>>;
  /** Gets the requests that match no route. */
  readonly fetch: Handler;
}

/** Options for Bun.serve that pass a request to `handle` only if its URL has the path that was sent. */
export function refusingRewrittenPaths(handle: Handler): Routing {
  const route = (request: RoutedRequest): ReturnType<Handler> =>
    refusalOf(request) ?? handle(request);
  return {
    routes: Object.fromEntries(patterns().map((pattern) => [pattern, route])),
    fetch: () => asLast(problemResponse(UNCHECKABLE)),
  };
}

function patterns(): string[] {
  const shapes: string[][] = [];
  for (let length = 1; length <= SEGMENTS_MAX; length++) {
    const segments = Array.from({ length }, (_, at) => `:s${at}`);
    shapes.push(segments);
    if (length > SEGMENTS_WITH_EMPTY_MAX) continue;
    for (let at = 0; at < length; at++) shapes.push(segments.with(at, ""));
  }
  return shapes.flatMap((segments) => [`/${segments.join("/")}`, `/${segments.join("/")}/`]);
}

function refusalOf(request: RoutedRequest): Response | null {
  const { params } = request;
  let backslashes = 0;
  for (const name in params) {
    const segment = params[name] as string;
    if (segment === "." || segment === "..") return asLast(problemResponse(REWRITTEN));
    if (segment.includes("\\")) backslashes += segment.split("\\").length - 1;
    // The replacement of an invalid byte looks like a U+FFFD that was sent. A bad escape stays in the URL as it is.
    if (segment.includes("\ufffd") && pathOf(request).includes("%EF%BF%BD"))
      return asLast(problemResponse(UNCHECKABLE));
  }
  // An encoded backslash stays in the URL, and is valid in a key of the Cloudflare API.
  const isRewritten =
    backslashes > 0 && backslashes > (pathOf(request).match(/%5c/gi)?.length ?? 0);
  return isRewritten ? asLast(problemResponse(REWRITTEN)) : null;
}

/** Without a valid `Host` the URL is only the path, which `URL` would reject. */
function pathOf({ url }: Request): string {
  const [path = ""] = url.replace(/^\w+:\/\/[^/]*/, "").split(/[?#]/, 1);
  return path;
}
