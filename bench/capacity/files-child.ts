/** Runs one job of files.ts. */
import process from "node:process";
import { installRows, writeTemplate } from "../direct-fill.ts";
import { compareCopies } from "./compare.ts";

const JOBS = { writeTemplate, installRows, compareCopies };
export type Jobs = typeof JOBS;

const [name, args = ""] = process.argv.slice(2);
Reflect.apply(JOBS[name as keyof Jobs], undefined, JSON.parse(args));
