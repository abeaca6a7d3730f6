/** Parses the shell examples of the docs, in which `$` marks a command. */

export interface Example {
  readonly command: string;
  readonly shown: readonly string[];
}

export function examplesOf(page: string): readonly Example[] {
  return [...page.matchAll(/^```\n(\$ [\s\S]*?)^```$/gm)].flatMap(([, block = ""]) =>
    block
      .split(/^\$ /m)
      .slice(1)
      .map((text) => {
        const [command = "", ...shown] = text.trimEnd().split("\n");
        return { command, shown };
      }),
  );
}

/** A pattern for a line of example output. Words with a digit or `...`, and paths, may vary between runs. */
export function patternOf(line: string): RegExp {
  const words = line
    .trim()
    .split(/\s+/)
    .map((word) => {
      if (word === "...") return ".*";
      if (/\d|\.\.\.|^\//.test(word)) return "\\S+";
      if (/^(?:B|[KMG]iB)\b/.test(word)) return "(?:B|[KMG]iB)\\S*";
      // A plural in the example also matches the singular.
      return word.replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&").replace(/s(\W*)$/, "s?$1");
    });
  return new RegExp(`^\\s*${words.join("\\s+")}\\s*$`);
}
