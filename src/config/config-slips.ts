/** Detects accidental characters in a value, such as quotes kept from an environment file. */

export interface Slip {
  /** A clause about the value: "it has quotes around it, ...". */
  readonly cause: string;
  /** The corrected value, or null if it cannot be guessed. */
  readonly meant: string | null;
  /** What to do if `meant` is null. */
  readonly advice?: string;
}

const QUOTES = "\"'`\u2018\u2019\u201a\u201c\u201d\u201e";
const QUOTE_AT_AN_END = new RegExp(`^[${QUOTES}]|[${QUOTES}]$`, "u");
const QUOTES_AT_ENDS = new RegExp(`^[${QUOTES}]+|[${QUOTES}]+$`, "gu");
// biome-ignore lint/suspicious/noControlCharactersInRegex: finding them is the purpose.
const CONTROL = /[\u0000-\u001f\u007f]/g;
/**
 * `host:/path`, `host:` and `user@host:path`, as scp and rsync take them. A single letter is a Windows drive. Other
 * colons are common in local names, as in `backup-10:30` and `gyre@10:30`.
 */
const HOST = String.raw`(?:[\w.-]+|\[[\da-f:.]+\])`;
const REMOTE = new RegExp(
  String.raw`^(?:[\w.-]+@${HOST}:(?!\d)|(?![a-z]:)${HOST}:(?:[/~]|$))`,
  "i",
);

/** Finds control characters, and quotes or white space at either end. No option accepts them. */
export function findSlip(value: string): Slip | null {
  const causes: string[] = [];
  if (value.includes("\r"))
    causes.push("it has a carriage return, which comes from a file that was edited on Windows");
  const visible = value.replace(CONTROL, "").trim();
  if (QUOTE_AT_AN_END.test(visible))
    causes.push("it has quotes around it, which `docker run --env-file` keeps");
  if (causes.length === 0 && visible !== value)
    causes.push("it has invisible white space or control characters");
  if (causes.length === 0) return null;
  return { cause: causes.join(", and "), meant: visible.replace(QUOTES_AT_ENDS, "").trim() };
}

/**
 * Also finds unexpanded shell syntax, URLs and remote paths, which the file system would accept as names of new
 * directories.
 */
export function findPathSlip(path: string): Slip | null {
  const around = findSlip(path);
  const inside = findSlipInside(around?.meant ?? path);
  if (around === null || inside === null) return around ?? inside;
  return { ...inside, cause: `${around.cause}, and ${inside.cause}` };
}

function findSlipInside(path: string): Slip | null {
  if (path.includes('"'))
    return { cause: "it has a quote inside", meant: path.replaceAll('"', "") };
  if (path.startsWith("~"))
    return { cause: "it begins with a ~ that no shell has expanded", meant: null };
  if (/\$\{?[A-Za-z_]/.test(path))
    return { cause: "it has a variable that no shell has expanded", meant: null };
  if (/^file:/i.test(path)) {
    const rest = path.replace(/^file:(\/\/(localhost)?)?/i, "");
    // Do not guess at escapes such as %20.
    return { cause: "it is an address, not a path", meant: rest.includes("%") ? null : rest };
  }
  if (/^[a-z][a-z0-9+.-]*:\/\//i.test(path))
    return { cause: "it is an address, not a path of this machine", meant: null };
  if (REMOTE.test(path)) {
    const advice = "Use a local or mounted path, or put ./ before a local name like this one";
    return { cause: "it looks like a path on another machine", meant: null, advice };
  }
  return null;
}

/** The end of an error message: what is wrong with the value, and what to write instead. */
export function explainSlip({ cause, meant, advice = "Write the whole path" }: Slip): string {
  if (meant === null) return `${cause}. ${advice}`;
  return meant === "" ? `${cause}, and nothing else` : `${cause}. Write ${meant}`;
}
