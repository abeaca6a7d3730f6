/** An exit code means correctness. Speed depends on the machine, so a missed goal fails a run only on request. */

export const GOALS_OPTION = {
  type: "flag",
  description: "Also exit with 1 if a goal for speed or memory is missed",
} as const;

export function exitCodeOf(
  { failed, missed }: { readonly failed: number; readonly missed: number },
  mustMeetGoals: boolean,
): number {
  return failed > 0 || (mustMeetGoals && missed > 0) ? 1 : 0;
}
