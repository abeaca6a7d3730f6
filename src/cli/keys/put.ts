import { parseJson } from "../../core/encoding/json-numbers.ts";
import { EXIT, usageError } from "../../program/platform/errors.ts";
import { connect } from "../../program/remote/connection.ts";
import { parseExpires, parseTtl, TTL_FORMS } from "../../program/text/expiry.ts";
import { printJson } from "../../program/text/output.ts";
import { operand, optionalOperand, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { fileHint, readValue } from "./value-source.ts";
import { siblingsNote, WRITE_ARGS, write } from "./write.ts";

export const putCommand = makeCommand({
  name: "put",
  description: "Store a value from the command line, a file or stdin",
  args: {
    key: operand("the key, such as cart:7"),
    value: { ...optionalOperand("the value; - reads it from stdin"), mayBeEmpty: true },
    file: valueFlag("FILE", "Read the value from a file"),
    ttl: {
      ...valueFlag("DURATION", `Expire after this time: ${TTL_FORMS}; 0 for never`),
      excludes: ["expires"],
    },
    expires: valueFlag(
      "TIME",
      "Expire at this time: 2030-01-31, 2030-01-31T18:00+01:00 or unix seconds",
    ),
    metadata: valueFlag("JSON", "Metadata stored with the value, up to 1024 bytes"),
    "content-type": valueFlag("TYPE", "Content type (default: application/octet-stream)"),
    ...WRITE_ARGS,
  },
  examples: [
    "gyre put greeting hello",
    "gyre put photo --file photo.png --content-type image/png --ttl 1h",
    "date | gyre put now -",
  ],
  run: async (args, platform) => {
    const client = await connect(platform, args);
    const ttl = parseTtl(args.ttl);
    const expiry = parseExpires(args.expires);
    const metadata = parseMetadata(args.metadata);
    const value = await readValue(platform, args.value, args.file);
    const own = {
      ttl,
      expires: expiry?.unixSeconds,
      metadata,
      contentType: args["content-type"],
    };
    const result = await write(platform, client, args, (session, options) =>
      session.put(args.key, value, { ...options, ...own }),
    );
    const notes = [expiry?.note, await fileHint(platform, args.value)];
    for (const note of notes) if (note !== undefined) await platform.stderr.write(note);
    const bytes = value instanceof Blob ? value.size : value.length;
    if (args.json === true) await printJson(platform, { key: args.key, bytes, ...result });
    else if (result.siblings > 1) await platform.stderr.write(siblingsNote(result.siblings));
    return EXIT.done;
  },
});

function parseMetadata(given: string | undefined): unknown {
  if (given === undefined) return undefined;
  try {
    return parseJson(given, "notation");
  } catch (error) {
    throw usageError(
      `Cannot use --metadata ${JSON.stringify(given)}, want JSON: ${(error as Error).message}`,
      error,
    );
  }
}
