/** The files of `--https-cert` and `--https-key`. */
import { type Chain, dateFault, expiryMs, firstToExpire } from "./certificate-chain.ts";
import { type CertificateEnv, CertificateFiles, type Loaded } from "./certificate-files.ts";
import { checkKeyPair, type HttpsFiles, type KeyPair, readKeyPair } from "./https-credentials.ts";

export type HttpsCertificate = CertificateFiles<KeyPair>;

/**
 * An expired certificate is only logged: the node is still needed as a replica, and can pick up the renewal.
 * @throws Error with the cause if no handshake is possible with these files.
 */
export async function openHttpsCertificate(
  files: HttpsFiles,
  env: CertificateEnv,
): Promise<HttpsCertificate> {
  const { clock, logger } = env;
  const file = files.certFile;
  const adopt = async (pems: KeyPair, isFirst = false): Promise<Loaded<KeyPair>> => {
    const chain = await checkKeyPair(files, pems, clock.wallMs());
    const fault = isFirst ? null : dateFault(chain[0], clock.wallMs());
    if (fault !== null) throw new Error(`Cannot use the new files: ${fault}`);
    const names = chain[0].x509.subjectAltName ?? "";
    const expires = new Date(expiryMs(firstToExpire(chain))).toISOString();
    logger.info("https-certificate-in-use", { file, names, expires });
    return { pems, chain };
  };
  const faultOf = (chain: Chain): string | null =>
    dateFault(chain[0], clock.wallMs()) ?? dateFault(firstToExpire(chain), clock.wallMs());
  return new CertificateFiles(await adopt(readKeyPair(files), true), env, {
    events: {
      refused: "https-certificate-refused",
      expires: "https-certificate-expires",
      invalid: "https-certificate-invalid",
    },
    read: () => readKeyPair(files),
    adopt,
    validity: (chain) => ({ file, reason: faultOf(chain) }),
  });
}
