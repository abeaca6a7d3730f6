/**
 * Why a file that was decoded as UTF-8 is not UTF-8 text, or null if it is. The result completes a sentence such as
 * "Cannot read the token file X: ", and shows none of the content, which may be secret.
 */
export function encodingFault(text: string): string | null {
  // Every such file is mostly ASCII, which has a zero byte in each UTF-16 code unit and three in each UTF-32 one.
  if (/[^\0]\0[^\0]\0|\0[^\0]\0[^\0]/.test(text)) {
    return "it is UTF-16, as Windows PowerShell writes with `>`. Save it as UTF-8";
  }
  if (text.includes("\0")) return "it is UTF-32, or not text. Save it as UTF-8";
  const at = text.indexOf("\ufffd");
  if (at === -1) return null;
  return `line ${text.slice(0, at).split("\n").length} is not valid UTF-8. Save it as UTF-8`;
}
