/**
 * Finds the blocks of a PEM file, and rewrites them in the strict form of RFC 7468. Each TLS library tolerates
 * other deviations, and may skip a block without an error, so none is given the text of a file.
 */

/** A block begins a line or follows another, so one that is commented out does not count. Its end may be missing. */
const BLOCK =
  /(?:^|(?<=-----))[^\S\r\n]*-----BEGIN ([A-Z\d ]+)-----(.*?)(?:(-----END \1-----)|(?=-----|(?!.)))/gms;

/** Includes truncated and corrupt ones, for the caller's parser to refuse. */
export function certificatesIn(text: string): string[] {
  const current = text.replaceAll(" X509 CERTIFICATE-----", " CERTIFICATE-----");
  return blocksIn(current, /^(?:TRUSTED )?CERTIFICATE$/);
}

/** The first one, or the empty string. */
export function privateKeyIn(text: string): string {
  return blocksIn(text, /PRIVATE KEY$/)[0] ?? "";
}

export function hasPassphrase(key: string): boolean {
  return /BEGIN ENCRYPTED|Proc-Type: ?4,ENCRYPTED/.test(key);
}

/** Whether the text ends within a block, or within its BEGIN line. */
export function isTruncated(text: string): boolean {
  return /-----B|(?:^|\n)-{1,5}$/.test(text.split(/-----END [^-]+-----/).at(-1) ?? "");
}

function blocksIn(text: string, labels: RegExp): string[] {
  return [...text.matchAll(BLOCK)].flatMap(([, label = "", body = "", end = ""]) => {
    const lines = body.replace(/\s/g, "").replace(/.{1,64}/g, "$&\n");
    return labels.test(label) ? [`-----BEGIN ${label}-----\n${lines}${end}\n`] : [];
  });
}
