/** How tools and editors lay out the blocks of a PEM file. Each takes and keeps the blocks of a strict file. */
export const PEM_LAYOUTS: [string, (text: string) => string][] = [
  ["empty lines", (text) => `\n${text.replaceAll("\n", "\n\n")}`],
  ["CRLF", (text) => text.replaceAll("\n", "\r\n")],
  ["byte order marks", (text) => text.replaceAll("-----BEGIN", "\ufeff$&")],
  ["no newline after a block", (text) => text.replace(/(-----END .*)\n/g, "$1")],
  ["indentation and trailing spaces", (text) => text.replace(/.+/g, "  $& ")],
  ["unwrapped lines", (text) => text.replace(/(?<!-)\n(?!-)/g, "")],
  ["comments", (text) => `${text.replaceAll("-----BEGIN", "Bag Attributes: é\n$&")}---\n`],
  ["blocks that are commented out", (text) => text.replace(/.+/g, "# $&") + text],
  [
    "curve parameters",
    (text) =>
      `-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n${text}`,
  ],
];
