/**
 * The cluster version says which messages, fields and stored formats the nodes may use. Each minor release has one, and
 * runs beside the previous one only (docs/internals/cluster-version.md).
 */

/** That of this release. */
export const CLUSTER_VERSION = 9;
/** That of the previous release, the oldest that this one runs beside. */
export const PREVIOUS_CLUSTER_VERSION = 8;

const MINORS_PER_MAJOR = 1_000;

/** 9 for "0.9.2", and 1003 for "1.3.0". It is 0 for a node that names no release, or none in this form. */
export function clusterVersionOf(release: string | undefined): number {
  const [, major, minor] = /^(\d{1,3})\.(\d{1,3})\./.exec(release ?? "") ?? [];
  return major === undefined ? 0 : Number(major) * MINORS_PER_MAJOR + Number(minor);
}

/** The first release with this cluster version, such as "0.9.0". */
export function firstReleaseOf(clusterVersion: number): string {
  return `${Math.floor(clusterVersion / MINORS_PER_MAJOR)}.${clusterVersion % MINORS_PER_MAJOR}.0`;
}
