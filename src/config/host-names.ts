/**
 * The names that nodes derive from a boot id. Equal ones prove a shared host. Different ones prove nothing: each
 * virtual machine and each system container on a host has a boot id of its own.
 */

const DERIVED = /^(boot|container)-[0-9a-f]{12}$/;

/** `container` if the boot id is that of a system container, as under LXC or systemd-nspawn. */
export type HostSource = "boot" | "container" | "given";

/** REQUIRES: at least 12 hex digits, with or without the dashes of a UUID. */
export function derivedHostName(source: Exclude<HostSource, "given">, bootId: string): string {
  return `${source}-${bootId.replaceAll("-", "").slice(0, 12)}`;
}

/** Undefined if the node reports no host. */
export function hostSource(host: string | undefined): HostSource | undefined {
  if (host === undefined) return undefined;
  return (DERIVED.exec(host)?.[1] as HostSource | undefined) ?? "given";
}
