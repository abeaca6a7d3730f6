/** The options of the HTTPS listener for clients. */
import { ConfigError } from "./config-error.ts";
import { fileOption, hostAndPort, option, type ValuesOf } from "./config-option.ts";
import type { ListenAddress } from "./config-values.ts";

const DEFAULT_LISTEN: ListenAddress = { host: "0.0.0.0", port: 7443 };

export const HTTPS_OPTIONS = {
  httpsCert: fileOption(
    "PEM certificate for HTTPS, followed by its intermediates; reloaded when it changes",
  ),
  httpsKey: fileOption("Private key of --https-cert, as PEM"),
  httpsListen: option({
    ...hostAndPort("0.0.0.0:7443"),
    help: `Address to listen on for HTTPS clients, who always need an access token (default with --https-cert: ${DEFAULT_LISTEN.host}:${DEFAULT_LISTEN.port})`,
    fallback: null,
  }),
} as const;

export interface HttpsConfig {
  readonly listen: ListenAddress;
  readonly certFile: string;
  readonly keyFile: string;
  /** There is no `--advertise`, so the node may advertise a name from the certificate. */
  readonly choosesUrl: boolean;
}

type HttpsValues = ValuesOf<typeof HTTPS_OPTIONS> & { readonly advertise: string | undefined };

/** Null if none of the options is set. @throws ConfigError if a file is missing from them. */
export function httpsOf(values: HttpsValues): HttpsConfig | null {
  const { httpsCert: certFile, httpsKey: keyFile, httpsListen, advertise } = values;
  if (certFile !== undefined && keyFile !== undefined) {
    const listen = httpsListen ?? DEFAULT_LISTEN;
    return { listen, certFile, keyFile, choosesUrl: advertise === undefined };
  }
  const files = Object.entries({ "--https-cert": certFile, "--https-key": keyFile });
  const [given] = files.find(([, file]) => file !== undefined) ?? [];
  if (given === undefined && httpsListen === undefined) return null;
  const missing = files.flatMap(([flag, file]) => (file === undefined ? [flag] : []));
  throw new ConfigError(
    `Cannot use ${given ?? "--https-listen"} without ${missing.join(" and ")}: HTTPS needs a certificate and its key`,
  );
}
