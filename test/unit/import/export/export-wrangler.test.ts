import { expect, test } from "bun:test";
import { WranglerFormat } from "../../../../src/import/export/export-wrangler.ts";

test("warns when one wrangler request would exceed Cloudflare's limit", () => {
  const large = { name: "a", size: 60_000_000 };
  const warningOf = (places: number[]): string | null => {
    const format = new WranglerFormat(() => 0);
    for (const place of places) {
      const pieces = format.textOf(large, { value: "" }, place);
      expect("reason" in pieces ? [] : [...pieces]).toHaveLength(1);
    }
    return format.warning(1000);
  };
  expect(warningOf([0, 999])).toContain("100 MB");
  expect(warningOf([999, 1000])).toBeNull();
  expect(new WranglerFormat(() => 0).warning(2 ** 29)).toContain("512 MiB");
});

test("warns about keys that are about to expire", () => {
  const format = new WranglerFormat(() => 0);
  format.textOf({ name: "a", size: 0 }, { value: "", expires: 7200 }, 0);
  expect(format.warning(1000)).toBeNull();
  format.textOf({ name: "b", size: 0 }, { value: "", expires: 100 }, 1);
  expect(format.warning(1000)).toContain("expires in 100 s");
});
