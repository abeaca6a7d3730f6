import { BROWSER_SCRIPT } from "./browser-script.ts";
import { CHANGE_SCRIPT } from "./change-script.ts";
import { CLUSTER_SCRIPT } from "./cluster-script.ts";
import { EDITOR_SCRIPT } from "./editor-script.ts";
import { KEY_SCRIPT } from "./key-script.ts";
import { VALUE_SCRIPT } from "./value-script.ts";

/** All parts of the dashboard's script. They share one scope, and the helpers of cluster-script.ts. */
export const SCRIPT = [
  CHANGE_SCRIPT,
  CLUSTER_SCRIPT,
  VALUE_SCRIPT,
  KEY_SCRIPT,
  EDITOR_SCRIPT,
  BROWSER_SCRIPT,
].join("\n");
