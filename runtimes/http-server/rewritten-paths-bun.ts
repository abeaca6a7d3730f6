/**
 * Bun resolves `.` and `..` in a request's URL and turns backslashes into slashes, so `a/../b` would address the key
 * `b`. It never shows the raw path, but its router matches that. So routes whose parameters are the path's segments
 * reveal them, up to the first empty one, which no parameter matches.
 */
import { asLast } from "./drain-bun.ts";
import { problemResponse, REWRITTEN } from "./refusals.ts";

/** Later segments are not checked. Each takes two routes, and the time to register them grows with its square. */
const SEGMENTS_MAX = 32;

type Handler = (request: Request) => Promise<Response> | Response;

/** The parameters are percent-decoded. */
type RoutedRequest = Request & { readonly params: Readonly<Record<string, string>> };

export type Routes = Readonly<Record<string, (request: RoutedRequest) => ReturnType<Handler>>>;

/** Routes for Bun.serve that refuse such paths, and pass every other request to `handle`. */
export function refusingRewrittenPaths(handle: Handler): Routes {
  const route: Routes[string] = (request) =>
    isRewritten(request) ? asLast(problemResponse(REWRITTEN)) : handle(request);
  const routes: Record<string, Routes[string]> = {};
  let pattern = "";
  for (let segment = 0; segment < SEGMENTS_MAX; segment++) {
    pattern += `/:s${segment}`;
    routes[pattern] = route;
    routes[`${pattern}/*`] = route;
  }
  return routes;
}

function isRewritten(request: RoutedRequest): boolean {
  const { params } = request;
  let backslashes = 0;
  for (const name in params) {
    const segment = params[name] as string;
    if (segment === "." || segment === "..") return true;
    if (segment.includes("\\")) backslashes += segment.split("\\").length - 1;
  }
  // An encoded backslash stays in the URL, and is valid in a key of the Cloudflare API.
  return backslashes > 0 && backslashes > encodedBackslashes(request.url);
}

/** In the segments that parameters match. Without a valid `Host` the URL is only the path, which `URL` would reject. */
function encodedBackslashes(url: string): number {
  const [segments = ""] = url.replace(/^\w+:\/\/[^/]*/, "").split(/[?#]|\/\//, 1);
  return segments.match(/%5c/gi)?.length ?? 0;
}
