/** Lets a dialog write only over the version of a key that its user has seen. */
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { statusOf } from "../kit/api.ts";
import { useResource } from "../kit/resource.ts";
import { SLOW_POLL_MS } from "../model/limits.ts";
import type { Scope } from "./scope.ts";
import { headersOfSeen, isSameVersion, readKey, type StoredKey } from "./values.ts";

type Conditions = Readonly<Record<string, string>>;

export interface KeyGuard {
  /** The key as it was when the dialog opened. */
  readonly opened: StoredKey;
  readonly latest: StoredKey;
  /** The version that the user agrees to replace. At first it is `opened`. */
  readonly accepted: StoredKey;
  readonly accept: (seen: StoredKey) => void;
  /** Whether the user agrees to replace any version, which is the only way to delete a key that never rests. */
  readonly acceptsAny: boolean;
  readonly acceptAny: (isOn: boolean) => void;
  /**
   * Calls `send` with the headers that keep a write from replacing another version than `accepted`.
   * @throws Error that begins with `refusal` if the key has another one, which is then `latest`.
   */
  readonly write: <T>(refusal: string, send: (conditions: Conditions) => Promise<T>) => Promise<T>;
}

/** The name of a key that `isNew` changes as the user types, so that key is read only for a write. */
export function useKeyGuard(scope: Scope, opened: StoredKey, isNew = false): KeyGuard {
  const { live, namespace } = scope;
  const { name } = opened;
  const [lastRead, setLastRead] = useState(opened);
  const [lastAccepted, accept] = useState(opened);
  const [acceptsAny, acceptAny] = useState(false);
  const [latest = opened, accepted = opened] = [lastRead, lastAccepted].map((key) =>
    key.name === name ? key : opened,
  );
  /** A change during a write may be the user's own. */
  const isWriting = useRef(false);
  /** A poll that began before a write may be older than what the write has read. */
  const writes = useRef(0);
  // It polls too, because the dialog outlasts the view and its watch.
  const { reload } = useResource(async (signal) => {
    if (isNew) return;
    const writesBefore = writes.current;
    const key = await readKey(namespace.name, name, signal);
    if (!isWriting.current && writes.current === writesBefore) setLastRead(key);
  }, SLOW_POLL_MS);
  useLayoutEffect(() => live.listen(name, reload), [live, name, reload]);

  const readAccepted = async (refusal: string): Promise<StoredKey> => {
    if (!scope.may("read", name)) return accepted;
    const seen = await readKey(namespace.name, name);
    setLastRead(seen);
    if (isSameVersion(seen, accepted)) return seen;
    const reason = isNew ? "already has a value" : "has changed";
    throw new Error(`${refusal}: the key ${reason}. Review it first.`);
  };
  const write: KeyGuard["write"] = async (refusal, send) => {
    isWriting.current = true;
    writes.current++;
    try {
      if (acceptsAny) return await send({});
      const seen = await readAccepted(refusal);
      // Counters have no conditions, so only the read guards them.
      const conditions = namespace.kind === "counters" ? {} : headersOfSeen(seen);
      return await send(conditions).catch(async (error: unknown) => {
        if (statusOf(error) === 412) await readAccepted(refusal);
        throw error;
      });
    } catch (error) {
      isWriting.current = false;
      throw error;
    } finally {
      live.reload();
    }
  };
  return { opened, latest, accepted, accept, acceptsAny, acceptAny, write };
}
