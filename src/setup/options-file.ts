/** Reads and edits an environment file of systemd, and keeps the lines that the operator has added. */

export type Variables = Readonly<Record<string, string>>;

/** A line that ends with a backslash continues on the next. */
const ASSIGNMENT = /^[ \t]*(\w+)[ \t]*=((?:.*\\\n)*.*)$/gm;

/** The last assignment of a name counts. */
export function readVariables(text: string): Variables {
  return Object.fromEntries(
    Array.from(text.matchAll(ASSIGNMENT), ([, name = "", value = ""]) => [
      name,
      value
        .replaceAll("\\\n", "")
        .trim()
        .replace(/^(["'])(.*)\1$/, "$2"),
    ]),
  );
}

/** REQUIRES: values that need no quotes. */
export function withVariables(text: string, wanted: Variables): string {
  const present = readVariables(text);
  const edited = text.replaceAll(ASSIGNMENT, (line, name: string) =>
    wanted[name] === undefined || wanted[name] === present[name] ? line : `${name}=${wanted[name]}`,
  );
  const added = Object.entries(wanted)
    .filter(([name]) => present[name] === undefined)
    .map(([name, value]) => `${name}=${value}\n`);
  const isUnended = added.length > 0 && !edited.endsWith("\n");
  return `${edited}${isUnended ? "\n" : ""}${added.join("")}`;
}
