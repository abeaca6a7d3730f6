import { expect, test } from "bun:test";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { MultipartParser } from "../../../../src/http/cloudflare/multipart.ts";

// The metadata used to be stored as the value.
test("a part without an empty line after its headers does not swallow the next part", () => {
  const head = (name: string) => `--b\r\nContent-Disposition: form-data; name="${name}"\r\n`;
  for (const content of ["text\r\n", "\r\n", ""]) {
    const form = utf8Encode(`${head("value")}${content}${head("metadata")}\r\n{}\r\n--b--`);
    for (let cut = 0; cut < form.length; cut++) {
      const parser = new MultipartParser("b");
      expect(() => {
        parser.push(form.subarray(0, cut));
        parser.push(form.subarray(cut));
      }).toThrow("no empty line");
    }
  }
});
