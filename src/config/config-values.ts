/** Value types of the configuration. Each parses text (flag, environment) or JSON (file). */
import * as z from "zod";

/** `host` has no brackets around an IPv6 address. */
export interface ListenAddress {
  readonly host: string;
  readonly port: number;
}

const BYTE_UNITS: Readonly<Record<string, number>> = {
  "": 1,
  B: 1,
  KiB: 1024,
  MiB: 1024 ** 2,
  GiB: 1024 ** 3,
};

export const text = z.string().min(1);

/** Also accepts text, because flags and environment variables are text. */
function numberOrText(pattern: RegExp): z.ZodType<number> {
  return z.union([z.number(), z.string().regex(pattern).transform(Number)]);
}

export function wholeNumber(min: number, max: number): z.ZodType<number> {
  return numberOrText(/^\d{1,15}$/).pipe(z.number().int().min(min).max(max));
}

export function decimalNumber(min: number, max: number): z.ZodType<number> {
  return z
    .union([
      z.number(),
      z
        .string()
        .regex(/^\d{1,15}(\.\d{1,9})?$/)
        .transform(Number),
    ])
    .pipe(z.number().min(min).max(max));
}

/** A flag without a value is true. The environment uses `true`, `false`, `1` or `0`. */
export const yesOrNo: z.ZodType<boolean> = z.union([
  z.boolean(),
  z.enum(["true", "1"]).transform(() => true),
  z.enum(["false", "0"]).transform(() => false),
]);

/** Bytes as a number or as text with a unit: `64MiB`, `1GiB`, `1048576`. */
export function byteCount(min: number, max: number): z.ZodType<number> {
  const withUnit = z
    .string()
    .regex(/^\d{1,15}(B|KiB|MiB|GiB)?$/)
    .transform((value) => {
      const digits = Number.parseInt(value, 10);
      return digits * (BYTE_UNITS[value.replace(/^\d+/, "")] ?? Number.NaN);
    });
  return z.union([z.number(), withUnit]).pipe(z.number().int().min(min).max(max));
}

/** The base URL of a listener: scheme, host and optional port. The result has no trailing slash. */
export const baseUrl: z.ZodType<string> = webAddress((path) => path === "/");

/** Like baseUrl, with an optional path under which a proxy or an application mounts the node. */
export const clientUrl: z.ZodType<string> = webAddress((path) => /^[\w./~%-]+$/.test(path));

function webAddress(isPath: (path: string) => boolean): z.ZodType<string> {
  return z.string().transform((value, context) => {
    const url = URL.canParse(value) ? new URL(value) : undefined;
    const plain =
      url !== undefined &&
      (url.protocol === "http:" || url.protocol === "https:") &&
      url.username === "" &&
      isPath(url.pathname) &&
      url.search === "" &&
      url.hash === "";
    if (!plain) {
      context.addIssue({ code: "custom", message: "not a base address" });
      return z.NEVER;
    }
    return url.origin + url.pathname.replace(/\/+$/, "");
  });
}

/** `a,b` or a JSON array. An empty item is an error. */
export function listOf<T>(item: z.ZodType<T>): z.ZodType<T[]> {
  return z
    .union([z.array(z.unknown()), z.string().transform((value) => value.split(","))])
    .pipe(z.array(item));
}

/** An `Origin` header value, or `*` for all. */
export const webOrigin: z.ZodType<string> = z.union([z.literal("*"), baseUrl]);

/** `HOST:PORT`, `[IPv6]:PORT`. */
export const listenAddress: z.ZodType<ListenAddress> = z.string().transform((value, context) => {
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([A-Za-z0-9.-]+)):(\d{1,5})$/.exec(value);
  const port = Number(match?.[3]);
  if (match === null || port < 1 || port > 65_535) {
    context.addIssue({ code: "custom", message: "not HOST:PORT" });
    return z.NEVER;
  }
  return { host: match[1] ?? match[2] ?? "", port };
});

/** `URL=REGION,URL=REGION`: the region of each address, for the artificial delay of `gyre dev --wan`. */
export const regionsByUrl: z.ZodType<ReadonlyMap<string, string>> = z
  .string()
  .transform((value, context) => {
    const regions = new Map<string, string>();
    for (const part of value.split(",")) {
      const at = part.lastIndexOf("=");
      const url = baseUrl.safeParse(part.slice(0, Math.max(0, at)));
      if (!url.success) {
        context.addIssue({ code: "custom", message: "not URL=REGION" });
        return z.NEVER;
      }
      regions.set(url.data, part.slice(at + 1));
    }
    return regions;
  });

/** True for the all-interfaces address, which a node can listen on but cannot advertise. */
export function isWildcard(host: string): boolean {
  return host === "0.0.0.0" || /^[0:]+$/.test(host);
}

export function urlOf(address: ListenAddress, scheme: "http" | "https" = "http"): string {
  const host = address.host.includes(":") ? `[${address.host}]` : address.host;
  return `${scheme}://${host}:${address.port}`;
}
