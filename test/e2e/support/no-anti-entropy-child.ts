/** Runs the entry point given as its first argument, as a node that starts no anti-entropy rounds. */
import process from "node:process";
import { AntiEntropy } from "../../../src/replication/anti-entropy/anti-entropy.ts";

AntiEntropy.prototype.worker = () => ({ name: "idle", step: () => Promise.resolve(60_000) });
const [entry = ""] = process.argv.splice(2, 1);
await import(entry);
