/** How the simulated operator asks a node for a page of a backup, and reads it. */
import { utf8Encode } from "../../../src/core/base/bytes.ts";
import {
  type BackupPageHead,
  type BackupSibling,
  decodeBackupEntry,
} from "../../../src/core/records/backup-entry.ts";
import type { GyreNode } from "../../../src/node.ts";
import type { BackedUpKey } from "../checkers/backups.ts";
import { idOfValue } from "../history.ts";
import type { SimNode } from "../sim-node.ts";
import type { World } from "../world.ts";

/** How often the operator checks whether the node that it waits for has died. */
const CONNECTION_POLL_MS = 250;
/** Responses are handled a moment later, in an order that does not depend on the runtime's streams. */
export const RESPONSE_DELAY_MS = 0.01;

/** `body` is null if the connection broke. */
export interface Reply {
  readonly status: number;
  readonly body: string | null;
}

export interface PageEntry extends BackedUpKey {
  /** One for each value; 0 for never. */
  readonly expiries: readonly number[];
  readonly live: readonly BackupSibling[];
}

export interface Page extends Omit<BackupPageHead, "entries"> {
  readonly entries: readonly PageEntry[];
}

type Serving = NonNullable<SimNode["process"]> & { readonly node: GyreNode };

export function isServing(process: SimNode["process"]): process is Serving {
  return process?.alive === true && process.node !== null;
}

/** Calls `onReply` once. */
export function askNode(
  { clock }: World,
  process: Serving,
  request: Request,
  onReply: (reply: Reply) => void,
): void {
  const { node } = process;
  let isOver = false;
  const end = (reply: Reply): void => {
    if (!isOver) onReply(reply);
    isOver = true;
  };
  const poll = (): void => {
    if (!process.alive) end({ status: 0, body: null });
    else if (!isOver) clock.after(CONNECTION_POLL_MS, poll);
  };
  poll();
  process.deliver(async () => {
    const response = await node.fetch(request);
    const body = await response.text().catch(() => null);
    if (process.alive) end({ status: response.status, body });
  });
}

/** Keys and values are ASCII, so their lengths in characters and in bytes are the same. */
export function pageOf(body: string): Page {
  let at = 0;
  const take = (length: number): string => {
    at += length;
    return body.slice(at - length, at);
  };
  const line = (): string => take(body.indexOf("\n", at) + 1 - at);
  const head = JSON.parse(line()) as BackupPageHead;
  const entries = Array.from({ length: head.entries }, () => {
    const { namespace, key, siblings } = decodeBackupEntry(utf8Encode(line()));
    const live = siblings.filter(({ deleted }) => !deleted);
    const values = live.map((one) => idOfValue(take(one.valueBytes)));
    return {
      namespace,
      name: key,
      values,
      live,
      expiries: live.map(({ expiresAtMs }) => expiresAtMs),
    };
  });
  return { ...head, entries };
}
