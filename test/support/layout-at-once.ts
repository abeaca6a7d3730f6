/** The layout rules that nodes run in steps, run without a pause. */
import { atOnce } from "../../src/core/base/steps.ts";
import {
  type MembersChange,
  type NamespaceCreation,
  withMembersInSteps,
  withNamespaceInSteps,
} from "../../src/core/layout/layout-rules.ts";

export function withMembers(...args: Parameters<typeof withMembersInSteps>): MembersChange {
  return atOnce(withMembersInSteps(...args));
}

export function withNamespace(...args: Parameters<typeof withNamespaceInSteps>): NamespaceCreation {
  return atOnce(withNamespaceInSteps(...args));
}
