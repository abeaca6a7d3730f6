// Reduces a bundle's source map to files and lines, the table that runtimes/system/source-positions.ts reads.
import { deflateRawSync } from "node:zlib";

const BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/**
 * @param {{ sources: string[], mappings: string }} map a source map (ECMA-426)
 * @returns {import("../../runtimes/system/source-positions.ts").Positions}
 */
export function positionsOf({ sources, mappings }) {
  /** @type {[number[], number[], number[], number[]]} */
  const steps = [[], [], [], []];
  let last = [0, 0, 0, 0];
  let [file, fileLine] = [0, 1];
  for (const [index, segments] of mappings.split(";").entries()) {
    let column = 1;
    for (const segment of segments === "" ? [] : segments.split(",")) {
      const [columnStep = 0, fileStep = 0, lineStep = 0] = decode(segment);
      column += columnStep;
      file += fileStep;
      fileLine += lineStep;
      if (file === last[2] && fileLine === last[3]) continue;
      const range = [index + 1, column, file, fileLine];
      for (const [i, list] of steps.entries()) list.push((range[i] ?? 0) - (last[i] ?? 0));
      last = range;
    }
  }
  const ranges = deflateRawSync(JSON.stringify(steps)).toString("base64");
  return { files: sources.map(shortName), ranges };
}

/**
 * node_modules may be a link to another place on the build machine.
 * @param {string} path
 */
function shortName(path) {
  return path.slice(Math.max(0, path.indexOf("node_modules/")));
}

/**
 * Decodes Base64 VLQ: five bits a digit, the lowest first, with the sign in the number's lowest bit.
 * @param {string} segment
 */
function decode(segment) {
  const numbers = [];
  let [value, shift] = [0, 0];
  for (const character of segment) {
    const digit = BASE64.indexOf(character);
    value |= (digit & 31) << shift;
    shift += 5;
    if (digit >= 32) continue;
    numbers.push(value & 1 ? -(value >>> 1) : value >>> 1);
    value = 0;
    shift = 0;
  }
  return numbers;
}
