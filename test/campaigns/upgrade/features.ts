/** What a program supports. The help texts tell it, so that the upgrade can also start from a commit that is no release. */
import { runGyre } from "../../support/released/operator.ts";

export interface Features {
  readonly hasTokens: boolean;
  readonly hasKinds: boolean;
  readonly hasPartitionKeys: boolean;
  readonly hasTransactions: boolean;
}

export async function featuresOf(program: readonly string[]): Promise<Features> {
  const [commands, flags] = await Promise.all([
    runGyre(program, "--help"),
    // The oldest programs lack the command.
    runGyre(program, "namespace", "create", "--help").catch(() => ""),
  ]);
  return {
    hasTokens: commands.includes("token"),
    hasKinds: flags.includes("--kind"),
    hasPartitionKeys: flags.includes("--partition-key-delimiter"),
    hasTransactions: flags.includes("--transactions"),
  };
}
