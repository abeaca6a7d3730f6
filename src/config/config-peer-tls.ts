/** The options for TLS between nodes. */
import { ConfigError } from "./config-error.ts";
import { choice, fileOption, option, switchOption, type ValuesOf } from "./config-option.ts";

export const PEER_TLS_OPTIONS = {
  peerTls: option({
    ...choice("auto", "auto"),
    help: "Use TLS between nodes, with certificates derived from the cluster secret",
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

/** Certificate files, `--peer-tls auto`, or both. */
export type PeerTlsOptions =
  | (PeerTlsConfig & { readonly isAuto?: boolean })
  | { readonly isAuto: true; readonly allowsPlain: boolean };

/** Null if none of the options is set. @throws ConfigError if one lacks another that it needs. */
export function peerTlsOf(values: ValuesOf<typeof PEER_TLS_OPTIONS>): PeerTlsOptions | null {
  const { peerCert, peerKey, peerCa, peerAllowPlain: allowsPlain } = values;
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
      `Cannot use ${given} without ${missing.join(" and ")}: give all three files, or none of them and --peer-tls auto`,
    );
  }
  if (isAuto) return { isAuto, allowsPlain };
  if (!allowsPlain) return null;
  throw new ConfigError(
    "Cannot use --peer-allow-plain without --peer-tls auto, or --peer-cert, --peer-key and --peer-ca: it allows plaintext beside TLS",
  );
}
