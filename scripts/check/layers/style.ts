import type { Plant } from "./plant.ts";

const LINES_OVER_A_SCREEN = 80;
const LINES_OVER_A_FILE = 510;

function planted(rule: string, name: string, expected: RegExp, text: string): Plant {
  return { rule, file: `src/core/planted-${name}.ts`, text, tool: "biome", expected };
}

/** Overlong files and functions, and import cycles. */
export function sizes(): Plant[] {
  const repeat = (count: number, line: (index: number) => string): string =>
    Array.from({ length: count }, (_, index) => line(index)).join("\n");
  const statements = repeat(LINES_OVER_A_SCREEN, (index) => `  n += ${index};`);
  const cycle = (one: string, other: string): Plant => ({
    rule: `an import cycle, seen from ${one}`,
    file: `test/planted-cycle-${one}.ts`,
    text: `import type { Planted as Other } from "./planted-cycle-${other}.ts";\n\nexport type Planted = Other | "${one}";\n`,
    tool: "biome",
    expected: /noImportCycles/,
  });
  return [
    cycle("a", "b"),
    cycle("b", "a"),
    planted(
      "a function longer than a screen",
      "long-function",
      /noExcessiveLinesPerFunction/,
      `export function long(): number {\n  let n = 0;\n${statements}\n  return n;\n}\n`,
    ),
    planted(
      "a file longer than 500 lines",
      "long-file",
      /noExcessiveLinesPerFile/,
      `${repeat(LINES_OVER_A_FILE, (index) => `export const line${index} = ${index};`)}\n`,
    ),
  ];
}

const FLOATING = `async function work(): Promise<void> {
  await Promise.resolve();
}

export function act(): void {
  work();
}
`;

/** The test would pass although its property is false. */
const UNAWAITED_PROPERTY = `import { test } from "bun:test";
import * as fc from "fast-check";

test("no integer is negative", () => {
  fc.assert(fc.property(fc.integer(), (n) => n >= 0));
});
`;

const FORGETFUL_SWITCH = `type Kind = "a" | "b";

export function act(kind: Kind): number {
  switch (kind) {
    case "a":
      return 1;
  }
  return 0;
}
`;

const LOST_CAUSE = `export function attempt(act: () => void): void {
  try {
    act();
  } catch (error) {
    throw new Error("Cannot act");
  }
}
`;

/** Language features that the project bans. */
export function forms(): Plant[] {
  return [
    planted("any", "any", /noExplicitAny/, "export const f = (x: any): unknown => x;\n"),
    planted("!", "bang", /noNonNullAssertion/, "export const f = (x: 1 | null): 1 => x!;\n"),
    planted("a default export", "default", /noDefaultExport/, "const x = 1;\nexport default x;\n"),
    planted("a barrel", "barrel", /noBarrelFile|noReExportAll/, `export * from "./ids.ts";\n`),
    planted("a floating promise", "floating", /noFloatingPromises/, FLOATING),
    {
      rule: "a property that a test does not await",
      file: "test/unit/planted-property.test.ts",
      text: UNAWAITED_PROPERTY,
      tool: "biome",
      expected: /noFloatingPromises/,
    },
    planted("a missing switch case", "switch", /useExhaustiveSwitchCases/, FORGETFUL_SWITCH),
    planted("a dropped error cause", "cause", /useErrorCause/, LOST_CAUSE),
    planted("an enum", "enum", /noEnum/, "export enum Planted {\n  A = 1,\n}\n"),
    planted(
      "a capital in a file's name",
      "Name",
      /useFilenamingConvention/,
      "export const x = 1;\n",
    ),
    planted(
      "an import without an extension",
      "ending",
      /useImportExtensions/,
      `import type { NodeId } from "./base/ids";\n\nexport type Planted = NodeId;\n`,
    ),
    planted("unformatted code", "format", /format/, "export const x = {a:1}\n"),
  ];
}

/** Fields that would not survive the JSON of the local channel. */
export function messageFields(): Plant[] {
  const types = {
    bytes: "Uint8Array",
    map: "ReadonlyMap<string, number>",
    bigint: "bigint",
    unknown: "unknown",
    hole: "readonly (number | undefined)[]",
    nested: "readonly { readonly inner?: string | Uint8Array }[] | null",
  };
  return Object.entries(types).map(([name, type]) => ({
    rule: `a message on the local channel has a field of ${type}`,
    file: `src/service/planted-message-${name}.ts`,
    text: `import { messageCodec } from "./machine/machine-messages.ts";\n\nexport const planted = messageCodec<{ op: "a" } | { op: "b"; field: ${type} }>();\n`,
    tool: "tsc",
    expected: /TS2344/,
  }));
}

/** Time, randomness and math functions whose results vary between runs or runtimes. */
export function nondeterminism(): Plant[] {
  const uses: readonly [string, RegExp, string][] = [
    ["Date", /noRestrictedGlobals/, "Date.now()"],
    ["Math.random", /noJsRestrictedProperties/, "Math.random()"],
    ["localeCompare", /noJsRestrictedProperties/, `"a".localeCompare("b")`],
    ...["exp", "log", "log10", "log1p", "pow", "tanh", "cbrt", "sin", "log2", "hypot"].map(
      (name): [string, RegExp, string] => [
        `Math.${name}`,
        /noJsRestrictedProperties/,
        `Math.${name}(1, 2)`,
      ],
    ),
  ];
  return uses.map(([name, expected, use]) =>
    planted(
      `core uses ${name}`,
      name.toLowerCase().replace(".", "-"),
      expected,
      `export const f = (): unknown => ${use};\n`,
    ),
  );
}
