/** `gyre setup`: installs and starts this machine's node (docs/internals/deployment.md#setup-keeps-no-state). */

import { EXIT, usageError } from "../../program/platform/errors.ts";
import { checkMachine, printJoinToken, setUp } from "../../setup/install-node.ts";
import { makePlan } from "../../setup/plan.ts";
import { booleanFlag, refuseFlags, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";

const SETUP_ARGS = {
  peers: valueFlag(
    "ADDRESS,...",
    "On the first machine: the private addresses of the cluster's first machines, this one included. Prints the join token",
  ),
  "join-token": valueFlag(
    "FILE",
    "On the other machines: file with the join token, or - for standard input",
  ),
  region: valueFlag("NAME", "Region of this machine (default: that in the join token)"),
  zone: valueFlag("NAME", "Zone of this machine (default: its host name)"),
  machine: valueFlag("NAME", "Label of this machine (default: none, or with --cores a random one)"),
  cores: valueFlag(
    "N",
    "Run N members, or with all one for each core (default: as before, at first one process)",
  ),
  address: valueFlag(
    "ADDRESS",
    "Where other nodes reach this machine (default: its address among the peers)",
  ),
  "behind-nat": booleanFlag(
    "--address is on none of this machine's interfaces, so listen on all of them",
  ),
  replace: valueFlag(
    "MACHINE",
    "Take the place of this lost machine, which must be down: its address, label or node id",
  ),
  "https-cert": valueFlag(
    "FILE",
    "PEM certificate and intermediates to install, for HTTPS on port 7443",
  ),
  "https-key": valueFlag("FILE", "Private key of --https-cert"),
  "dry-run": booleanFlag("Print what would change, and change nothing"),
  "print-join-token": booleanFlag("Only print the join token again"),
} as const;

export const setupCommand = makeCommand({
  name: "setup",
  description: "Install and start this machine's node as a service",
  details:
    "Installs the program, the systemd units, the options and the cluster secret. Run it again to correct " +
    "an option, change --cores, renew the certificate or upgrade. It never overwrites a secret or data.",
  args: SETUP_ARGS,
  examples: [
    "gyre setup --peers 10.0.0.1,10.0.0.2,10.0.0.3 --region eu",
    "gyre setup --join-token - --region us",
    "gyre setup --join-token - --replace 10.0.0.3",
    "gyre setup --cores all",
  ],
  run: async (args, platform) => {
    const isDryRun = args["dry-run"] === true;
    const isPrintOnly = args["print-join-token"] === true;
    const others = Object.keys(SETUP_ARGS).filter((name) => name !== "print-join-token");
    if (isPrintOnly) refuseFlags(args, others, "does not go with --print-join-token");
    if (args.peers !== undefined)
      refuseFlags(args, ["join-token"], "does not go with --peers: the token has the peers");
    if (args.peers !== undefined)
      refuseFlags(args, ["replace"], "does not go with --peers: give the cluster's --join-token");
    if ((args["https-cert"] === undefined) !== (args["https-key"] === undefined))
      throw usageError("Give both --https-cert and --https-key, or neither");
    if (args.address === undefined) refuseFlags(args, ["behind-nat"], "needs --address");
    const machine = await platform.openMachine();
    await checkMachine(platform, machine, isDryRun);
    if (isPrintOnly) await printJoinToken(platform, await makePlan(platform, machine, args, true));
    else await setUp(platform, machine, args, isDryRun);
    return EXIT.done;
  },
});
