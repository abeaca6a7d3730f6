/** The pieces of Markdown that both generated pages use. */

export type Row = readonly string[];

/** Joins the non-empty blocks below the title and a note for whoever opens the file to edit it. */
export function page(title: string, source: string, blocks: readonly string[]): string {
  const note = `<!-- Generated from ${source} by \`npm run build:reference\`. Do not edit. -->`;
  return `${[`# ${title}`, note, ...blocks].filter((block) => block !== "").join("\n\n")}\n`;
}

/** Leaves out the columns that no row fills, and is empty if there are no rows. */
export function table(head: Row, rows: readonly Row[]): string {
  if (rows.length === 0) return "";
  const isFilled = (column: number): boolean => rows.some((row) => row[column] !== "");
  const cellsOf = (row: Row): Row =>
    // A bar ends a cell even inside a code span.
    row.filter((_, column) => isFilled(column)).map((cell) => cell.replaceAll("|", "\\|"));
  const line = (row: Row): string => `| ${cellsOf(row).join(" | ")} |`;
  return [line(head), `|${"---|".repeat(cellsOf(head).length)}`, ...rows.map(line)].join("\n");
}

export function code(text: string): string {
  return `\`${text}\``;
}

export function codeList(texts: readonly string[]): string {
  return texts.map(code).join(", ");
}

/** Escapes a description for Markdown, and keeps its code spans. */
export function prose(text: string): string {
  return text.replaceAll(/`[^`]*`|[\\*<[]|\b_/g, (match) =>
    match.length === 1 ? `\\${match}` : match,
  );
}

/** A link to a heading of the same page, by the anchor that GitHub gives it. */
export function link(text: string, heading: string): string {
  const anchor = heading
    .toLowerCase()
    .replaceAll(/[^\w -]/g, "")
    .replaceAll(" ", "-");
  return `[${text}](#${anchor})`;
}
