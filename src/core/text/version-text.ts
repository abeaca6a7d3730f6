/** A member's version for people. Null: it is too old to report one. Undefined: its report has not arrived. */
export function versionText(version: string | null | undefined): string {
  return version === null ? "0.2.0 or older" : (version ?? "unknown");
}
