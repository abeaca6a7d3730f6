/** The subset of Headers that request parsing uses. Names are lower-case. */
export interface HeaderReader {
  get(name: string): string | null;
}

/** Header fields as parsed by node:http: lower-case names, repeated fields joined. */
export type WireHeaders = Readonly<Record<string, string | readonly string[] | undefined>>;

/** Reads the fields in place: building or searching a Headers object costs more than reading a stored value. */
export class WireHeaderReader implements HeaderReader {
  readonly fields: WireHeaders;

  constructor(fields: WireHeaders) {
    this.fields = fields;
  }

  get(name: string): string | null {
    const value = this.fields[name];
    return typeof value === "string" ? value : null;
  }
}

/** All fields of a request as it was opened. REQUIRES: `headers` is a WireHeaderReader or a Headers. */
export function fieldsOf(headers: HeaderReader): WireHeaders {
  if (headers instanceof WireHeaderReader) return headers.fields;
  const fields: Record<string, string> = {};
  (headers as Headers).forEach((value, name) => {
    fields[name] = value;
  });
  return fields;
}
