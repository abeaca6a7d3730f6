/** Imports the package without two of the globals that Jest's jsdom environment lacks, and prints the error. */
import process from "node:process";

for (const name of ["Request", "Response"]) Reflect.deleteProperty(globalThis, name);
const outcome = await import("../../../runtimes/embedded.ts").then(() => "imported", String);
process.stdout.write(`${outcome}\n`);
