/** The reasons in `/readyz` of a node that asks to join. Commands recognise them. */

/** Alone, it says nothing of the node's chances. `gyre setup` looks for exactly this text. */
export const NOT_IN_LAYOUT = "not in the layout yet";
export const ADMISSION_DUE = `${NOT_IN_LAYOUT}: nothing blocks it, and the cluster waits up to two minutes for more nodes`;
/** The cause and the remedy follow. */
export const NOT_ADMITTED = "not admitted: ";
/** The one cause that the operator has asked for. */
export const AWAITS_ORDER =
  "It was started with --auto-join=false, and joins when a plan is applied: gyre cluster plan";
/** The member's id follows. */
export const HAS_MEMBER_ADDRESS = "It has the peer address of member";
