/** Quotes the text as one shell word. A message that suggests a command passes every path and address through it. */
export function shellWord(text: string): string {
  return /^[\w./:@=+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
