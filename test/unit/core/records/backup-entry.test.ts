import { expect, test } from "bun:test";
import {
  type BackupEntry,
  backupTombstone,
  decodeBackupEntry,
  encodeBackupEntry,
  valueBytesOfEntry,
} from "../../../../src/core/records/backup-entry.ts";

test("an entry is one line, whatever its texts hold, and decodes to itself", () => {
  const value = { ...backupTombstone(2), deleted: false, valueHash: { hi: 1, lo: 0xffff_ffff } };
  const entry: BackupEntry = {
    namespace: 7,
    key: 'a\nb"\u0000\u2028é',
    siblings: [
      backupTombstone(Number.MAX_SAFE_INTEGER),
      { ...value, valueBytes: 3 },
      { ...value, valueBytes: 4, contentType: "text/é", metadata: "[\n1.0]", expiresAtMs: 9 },
    ],
  };
  const line = encodeBackupEntry(entry);
  expect(line.indexOf(0x0a)).toBe(line.length - 1);
  expect(decodeBackupEntry(line)).toEqual(entry);
  expect(valueBytesOfEntry(entry)).toBe(7);
});
