import { expect, test } from "bun:test";
import { createProgressBar } from "../../../runtimes/cli/progress-bar.ts";

function drawn(columns: number, act: (bar: ReturnType<typeof createProgressBar>) => void): string {
  let text = "";
  const terminal = { columns, write: (part: string) => (text += part) };
  act(createProgressBar(terminal, 200, "import"));
  return text;
}

test("a progress bar is one line, cleared at its end", () => {
  const text = drawn(80, (bar) => {
    bar.update(100, "5 imported");
    bar.end("5 imported");
  });
  expect(text).toBe(`\r\x1b[Kimport ${"━".repeat(12)}${"·".repeat(12)} 50 %  5 imported\r\x1b[K`);
});

test("a progress bar never wraps", () => {
  expect(drawn(20, (bar) => bar.update(300, "x".repeat(99)))).toHaveLength("\r\x1b[K".length + 19);
});
