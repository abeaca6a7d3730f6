import type { Plant } from "./plant.ts";

/** Files and exports that nothing uses. */
export function deadCode(): Plant[] {
  const plant = (rule: string, file: string, expected: RegExp, text: string): Plant => ({
    rule,
    file,
    text,
    tool: "knip",
    expected,
  });
  return [
    plant("an unused file", "src/env/planted-unused.ts", /files/, "export const planted = 1;\n"),
    plant(
      "an unused export",
      "src/env/planted-export.ts",
      /exports: unused/,
      "export const used = 1;\nexport const unused = 2;\n",
    ),
    plant(
      "a package that package.json does not name",
      "test/planted-package.test.ts",
      /unlisted: left-pad/,
      `import "left-pad";\nimport { used } from "../src/env/planted-export.ts";\n\nexport default used;\n`,
    ),
  ];
}

/** Violations of the rules in test/unit/project/tidy.test.ts. */
export function tidiness(): Plant[] {
  return [...untidyCode(), ...untidyText()];
}

const plant = (rule: string, file: string, expected: RegExp, text: string): Plant => ({
  rule,
  file,
  text,
  tool: "tidy",
  expected,
});

function untidyCode(): Plant[] {
  return [
    plant(
      "logic without a test",
      "src/env/planted-untested.ts",
      /is reached by a test of its layer/,
      "export const planted = (n: number): number => (n > 1 ? n : 1);\n",
    ),
    plant(
      "an upward import between folders",
      "src/storage/tables/planted-folder.ts",
      /folders of a layer import in one direction/,
      `import type { CommitBatch } from "../rows/commit-batch.ts";\n\nexport type Planted = CommitBatch;\n`,
    ),
    plant(
      "a power of a variable",
      "src/core/planted-power.ts",
      /no power below runtimes/,
      "export const planted = (n: number): number => n ** 0.5;\n",
    ),
    plant(
      "a limit without a reason",
      "src/core/planted-limits.ts",
      /every limit has a doc comment/,
      "export const PLANTED_MAX = 1;\n",
    ),
    plant(
      "a skipped test",
      "test/planted-skip.test.ts",
      /none is skipped/,
      `import { test } from "bun:test";\n\ntest.${"skip"}("x", () => undefined);\n`,
    ),
    plant(
      "a suppressed type error",
      "src/core/planted-silence.ts",
      /no type error is suppressed/,
      `// @ts-${"expect-error"}\nexport const planted: string = 1;\n`,
    ),
  ];
}

function untidyText(): Plant[] {
  const later = ["TO", "DO"].join("");
  return [
    plant(
      "a to-do comment",
      "src/core/planted-later.ts",
      /no to-do markers/,
      `// ${later}: later\nexport const planted = 1;\n`,
    ),
    plant(
      "a citation of an external document",
      "src/core/planted-citation.ts",
      /no citations of documents/,
      `// As ${"design"} 7 has it.\nexport const planted = 1;\n`,
    ),
    plant(
      "a path of this machine",
      "docs/planted-path.md",
      /no path of a developer/,
      `# Planted\n\nSee ${["", "root", "x"].join("/")}.\n`,
    ),
    plant(
      "a broken link",
      "docs/planted-link.md",
      /links between pages resolve/,
      "# Planted\n\n[nowhere](nowhere.md)\n",
    ),
    plant(
      "a page that names a missing file",
      "docs/planted-name.md",
      /files that a page names exist/,
      "# Planted\n\n`src/core/nowhere.ts`\n",
    ),
    plant(
      "an unlinked page",
      "docs/planted-orphan.md",
      /can be reached from the README/,
      "# Planted\n",
    ),
  ];
}
