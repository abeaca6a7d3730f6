/** The options for TLS between nodes. */
import { ConfigError } from "./config-error.ts";
import { choice, fileOption, option, switchOption, type ValuesOf } from "./config-option.ts";
import { isLoopback } from "./loopback.ts";

export const PEER_TLS_OPTIONS = {
  peerTls: option({
    ...choice("auto|off", "auto", "off"),
    help: "auto: always require TLS between nodes; off: plaintext. By default, peers beyond loopback use TLS",
    fallback: null,
  }),
  peerCert: fileOption(
    "This node's PEM certificate for TLS between nodes; reloaded when it changes",
  ),
  peerKey: fileOption("Private key of --peer-cert, as PEM"),
  peerCa: fileOption("PEM certificate of the authority that signed all node certificates"),
  peerAllowPlain: switchOption(
    "Also allow peers without TLS, while switching a running cluster over",
  ),
} as const;

/** The credentials for mutual TLS between nodes, as PEM files. */
export interface PeerTlsConfig {
  readonly certFile: string;
  readonly keyFile: string;
  /** Any certificate signed by this authority is accepted as a peer. */
  readonly caFile: string;
  /** Also communicate with nodes that do not use TLS yet. */
  readonly allowsPlain: boolean;
}

/** Certificate files, derived certificates (`isAuto`), or both. With `isDefault`, the node ends plaintext by itself. */
export type PeerTlsOptions =
  | (PeerTlsConfig & { readonly isAuto?: boolean })
  | { readonly isAuto: true; readonly allowsPlain: boolean; readonly isDefault?: true };

interface PeerValues extends ValuesOf<typeof PEER_TLS_OPTIONS> {
  readonly peerListen: { readonly host: string };
  readonly join: readonly string[] | undefined;
  readonly founders: readonly string[] | undefined;
}

/** Null for plaintext. `peerUrl` is the advertised one. @throws ConfigError if the options do not fit together. */
export function peerTlsOf(values: PeerValues, peerUrl: string): PeerTlsOptions | null {
  const { peerCert, peerKey, peerCa, peerAllowPlain: allowsPlain } = values;
  if (values.peerTls === "off") {
    if (!allowsPlain && (peerCert ?? peerKey ?? peerCa) === undefined) return null;
    throw new ConfigError(
      "Cannot use --peer-tls off with --peer-cert, --peer-key, --peer-ca or --peer-allow-plain, which are for TLS: remove one or the other",
    );
  }
  const isAuto = values.peerTls === "auto";
  if (peerCert !== undefined && peerKey !== undefined && peerCa !== undefined) {
    return { certFile: peerCert, keyFile: peerKey, caFile: peerCa, allowsPlain, isAuto };
  }
  const files = Object.entries({
    "--peer-cert": peerCert,
    "--peer-key": peerKey,
    "--peer-ca": peerCa,
  });
  const [given] = files.find(([, file]) => file !== undefined) ?? [];
  if (given !== undefined) {
    const missing = files.flatMap(([flag, file]) => (file === undefined ? [flag] : []));
    throw new ConfigError(
      `Cannot use ${given} without ${missing.join(" and ")}: give all three files, or none of them`,
    );
  }
  if (isAuto) return { isAuto, allowsPlain };
  if (!staysOnLoopback(values, peerUrl)) {
    return { isAuto: true, allowsPlain: true, ...(!allowsPlain && { isDefault: true }) };
  }
  if (!allowsPlain) return null;
  throw new ConfigError(
    "Cannot use --peer-allow-plain without --peer-tls auto, or --peer-cert, --peer-key and --peer-ca: peers on loopback use plaintext anyway",
  );
}

function staysOnLoopback(values: PeerValues, peerUrl: string): boolean {
  const { peerListen, join = [], founders = [] } = values;
  const hostOf = (url: string): string => new URL(url).hostname.replace(/^\[|\]$/g, "");
  return [peerListen.host, ...[peerUrl, ...join, ...founders].map(hostOf)].every(isLoopback);
}
