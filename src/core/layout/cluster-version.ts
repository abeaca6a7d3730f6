/**
 * The cluster version says which messages, fields and stored formats the nodes may use. Each minor release has one, and
 * runs beside the previous one only (docs/internals/cluster-version.md).
 */
import type { LayoutDocument } from "./layout.ts";

/** That of this release. */
export const CLUSTER_VERSION = 9;
/** That of the previous release, the oldest that this one runs beside. */
export const PREVIOUS_CLUSTER_VERSION = 8;
/** The first that a layout records. */
export const FIRST_RECORDED_CLUSTER_VERSION = 9;
const MINORS_PER_MAJOR = 1_000;

/** A layout that records none counts as one of 0.8.0, whichever release has decided it. */
export function clusterVersionIn(document: LayoutDocument): number {
  return document.clusterVersion ?? FIRST_RECORDED_CLUSTER_VERSION - 1;
}

/** The lowest cluster version whose release may run beside this one, in the cluster of this layout. */
export function oldestAllowedBy(document: LayoutDocument | undefined): number {
  return Math.max(PREVIOUS_CLUSTER_VERSION, document?.clusterVersion ?? 0);
}

/** 9 for "0.9.2", and 1003 for "1.3.0". It is 0 for a node that names no release, or none in this form. */
export function clusterVersionOf(release: string | undefined): number {
  const [, major, minor] = /^(\d{1,3})\.(\d{1,3})\./.exec(release ?? "") ?? [];
  return major === undefined ? 0 : Number(major) * MINORS_PER_MAJOR + Number(minor);
}

/** The first release with this cluster version, such as "0.9.0". */
export function firstReleaseOf(clusterVersion: number): string {
  return `${Math.floor(clusterVersion / MINORS_PER_MAJOR)}.${clusterVersion % MINORS_PER_MAJOR}.0`;
}
