/** A peer's URL, split into what a connection and a request need. */
export interface Address {
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** The Host header. */
  readonly authority: string;
  /** Prepended to each path. */
  readonly basePath: string;
}

/** Undefined unless it is `http://host:port` with an optional path. */
export function parseAddress(text: string): Address | undefined {
  const url = URL.parse(text);
  if (url === null || url.protocol !== "http:" || url.username !== "") return undefined;
  return {
    url: text,
    host: url.hostname.replace(/^\[|\]$/g, ""),
    port: url.port === "" ? 80 : Number(url.port),
    authority: url.host,
    basePath: url.pathname.replace(/\/$/, ""),
  };
}
