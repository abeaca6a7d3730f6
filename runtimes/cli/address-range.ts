import { BlockList, isIP } from "node:net";

/** As Platform.isInRange. */
export function isInRange(address: string, start: string, prefixBits: number | null): boolean {
  const version = isIP(address);
  const [family, bits] = version === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  if (version === 0 || isIP(start) !== version || (prefixBits ?? bits) > bits) return false;
  const range = new BlockList();
  range.addSubnet(start, prefixBits ?? bits, family);
  return range.check(address, family);
}
