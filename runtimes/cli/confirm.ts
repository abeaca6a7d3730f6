import process from "node:process";
import { createInterface } from "node:readline";

/** As Platform.confirm. */
export function confirm(question: string): Promise<boolean> {
  // As a terminal, readline takes Ctrl-C as a key and closes. A signal would only ask the command to stop later.
  const lines = createInterface({ input: process.stdin, output: process.stderr, terminal: true });
  return new Promise((resolve) => {
    const cancel = (): void => {
      process.stderr.write("\n");
      resolve(false);
    };
    lines.once("close", cancel);
    lines.question(`${question} [y/N] `, (answer) => {
      lines.off("close", cancel).close();
      resolve(/^y(?:es)?$/i.test(answer.trim()));
    });
  });
}
