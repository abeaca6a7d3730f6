/** The files of `--peer-cert`, `--peer-key` and `--peer-ca`. */
import type { PeerTlsConfig } from "../../src/config/config-peer-tls.ts";
import { dateFault, expiryMs, firstToExpire } from "./certificate-chain.ts";
import { type CertificateEnv, CertificateFiles, type Loaded } from "./certificate-files.ts";
import { checkCredentials, readPems } from "./credentials.ts";
import type { Pems } from "./handshake.ts";

export type PeerCertificate = CertificateFiles<Pems>;

/** @throws Error with the cause if no peer could connect with these files. */
export async function openPeerCertificate(
  config: PeerTlsConfig,
  env: CertificateEnv,
): Promise<PeerCertificate> {
  const { clock, logger } = env;
  const adopt = async (pems: Pems): Promise<Loaded<Pems>> => {
    const { chain, ambiguity } = await checkCredentials(config, pems, clock.wallMs());
    const expires = new Date(expiryMs(firstToExpire(chain))).toISOString();
    logger.info("peer-certificate-in-use", { file: config.certFile, expires });
    if (ambiguity !== null) logger.warn("peer-ca-ambiguous", { reason: ambiguity });
    return { pems, chain };
  };
  return new CertificateFiles(await adopt(readPems(config)), env, {
    events: {
      refused: "peer-certificate-refused",
      expires: "peer-certificate-expires",
      invalid: "peer-certificate-expired",
    },
    read: () => readPems(config),
    adopt,
    validity: (chain) => {
      const first = firstToExpire(chain);
      return { file: first.file, reason: dateFault(first, clock.wallMs()) };
    },
  });
}
