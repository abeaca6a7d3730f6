/** The tree of keys, and the selection for a bulk delete. */
import { useState } from "preact/hooks";
import { openDialog } from "../kit/dialog.tsx";
import { Failure, Name, Time } from "../kit/parts.tsx";
import { useStore } from "../kit/store.ts";
import type { Entry } from "../model/folder-scan.ts";
import { bytes, number } from "../model/format.ts";
import type { Folder } from "../model/key-tree.ts";
import { hashOf } from "../model/route.ts";
import { type Choice, countText, covers, isSameChoice } from "../model/selection.ts";
import { BulkDelete } from "./bulk-delete.tsx";
import type { Liveness } from "./follow.ts";
import type { Scope } from "./scope.ts";

const LIVENESS: Readonly<Record<Liveness, string>> = {
  connecting: "Connecting",
  live: "Live",
  interrupted: "Polling: cannot watch now",
  busy: "Polling: many changes",
  crowded: "Polling to save connections",
};

interface Shared {
  readonly scope: Scope;
  readonly selected: readonly Choice[];
  readonly select: (choices: readonly Choice[]) => void;
}

export function KeyList({ scope }: { readonly scope: Scope }) {
  const { live } = scope;
  useStore(live.version);
  const liveness = useStore(live.liveness);
  const [selected, select] = useState<readonly Choice[]>([]);
  const shared = { scope, selected, select };
  const { root } = live.tree;
  return (
    <>
      <div class="list-head">
        <Checkbox {...shared} choice={{ name: root.prefix, isFolder: true }} />
        <span class="soft">
          {countText(root.entries)}
          {root.end !== undefined && " so far"}
        </span>
        <span id="liveness" class={liveness === "live" ? "badge up" : "badge"} role="status">
          {LIVENESS[liveness]}
        </span>
      </div>
      <ul class="tree" onKeyDown={moveFocus}>
        <Children {...shared} folder={root} />
      </ul>
      {selected.length > 0 && <SelectionBar {...shared} />}
    </>
  );
}

/** Below the rows, so that none moves under the finger when it appears. */
function SelectionBar({ scope, selected, select }: Shared) {
  const isAll = selected.some(({ name, isFolder }) => isFolder && name === scope.route.prefix);
  const remove = () =>
    openDialog(<BulkDelete scope={scope} choices={selected} onDone={() => select([])} />);
  return (
    <div id="selection" class="row">
      <b class="grow" role="status">
        {isAll ? "All keys" : countText(selected)} selected
      </b>
      <button type="button" onClick={() => select([])}>
        Clear
      </button>
      <button type="button" class="main destructive" onClick={remove}>
        Delete selected
      </button>
    </div>
  );
}

function NoKeys({ prefix }: { readonly prefix: string }) {
  if (prefix === "") return <>No keys here.</>;
  return (
    <>
      No keys begin with “<Name text={prefix} />
      ”. A search matches only the start of a name.
    </>
  );
}

/** The choices below a folder that is not selected as a whole. */
const choicesIn = (folder: Choice, selected: readonly Choice[]): number =>
  selected.filter((each) => covers(folder, each) && !isSameChoice(folder, each)).length;

function Children({ folder, ...shared }: Shared & { readonly folder: Folder }) {
  const { entries, end, error } = folder;
  const { tree } = shared.scope.live;
  // The root's prefix may end in the middle of a word, so its rows show whole names.
  const from = folder === tree.root ? 0 : folder.prefix.length;
  return (
    <>
      {entries.map((entry) => (
        <Row
          key={entry.name}
          {...shared}
          entry={entry}
          label={entry.name.slice(from) || entry.name}
        />
      ))}
      {error !== undefined && (
        <li class="note">
          <Failure error={error} />
        </li>
      )}
      {error === undefined && end === undefined && entries.length === 0 && (
        <li class="note soft">
          {folder.scans === 0 ? (
            "Loading…"
          ) : (
            <NoKeys prefix={folder === tree.root ? folder.prefix : ""} />
          )}
        </li>
      )}
      {end !== undefined && (
        <li key="" class="note">
          <button type="button" class="more" onClick={() => tree.loadMore(folder)}>
            Load more
          </button>
        </li>
      )}
    </>
  );
}

function Row({
  entry,
  label,
  ...shared
}: Shared & { readonly entry: Entry; readonly label: string }) {
  const {
    route,
    live: { tree },
  } = shared.scope;
  const { name, key, isFolder } = entry;
  const choice: Choice = isFolder ? { name, isFolder } : { name, isFolder, key };
  const inside = choicesIn(choice, shared.selected);
  const folder = isFolder ? tree.folder(name) : undefined;
  return (
    <li>
      <div class="entry">
        <Checkbox {...shared} choice={choice} />
        {isFolder ? (
          <button
            type="button"
            class="folder"
            title={name}
            aria-expanded={folder !== undefined}
            onClick={() => tree.toggle(name)}
          >
            <Name text={label} />
          </button>
        ) : (
          <>
            <a
              class="name"
              title={name}
              href={hashOf({ ...route, key: name })}
              aria-current={name === route.key}
            >
              <Name text={label} />
            </a>
            {key.expiration !== undefined && (
              <span class="aside">
                expires <Time seconds={key.expiration} />
              </span>
            )}
            <span class="aside size">{bytes(key.size)}</span>
          </>
        )}
        {inside > 0 && <span class="badge up">{number(inside)} selected</span>}
      </div>
      {folder && (
        <ul>
          <Children {...shared} folder={folder} />
        </ul>
      )}
    </li>
  );
}

function Checkbox({ scope, selected, select, choice }: Shared & { readonly choice: Choice }) {
  if (!scope.may("write", choice.name)) return null;
  const by = selected.find((each) => covers(each, choice));
  const toggle = () =>
    select([...selected.filter((each) => !covers(choice, each)), ...(by ? [] : [choice])]);
  const label = `Select ${choice.isFolder ? "all of " : ""}${choice.name || scope.namespace.name}`;
  return (
    <label class="tick">
      <input
        type="checkbox"
        name="selected"
        aria-label={label}
        checked={by !== undefined}
        indeterminate={choicesIn(choice, selected) > 0}
        disabled={by !== undefined && !isSameChoice(by, choice)}
        onChange={toggle}
      />
    </label>
  );
}

const STOPS = ".name, .folder, .more";

function moveFocus(event: KeyboardEvent): void {
  const item = (event.target as Element).closest("li");
  const current = item?.querySelector<HTMLElement>(STOPS);
  if (!item || !current || event.altKey || event.ctrlKey || event.metaKey) return;
  const stops = [...(event.currentTarget as Element).querySelectorAll<HTMLElement>(STOPS)];
  const index = stops.indexOf(current);
  const parent = item.parentElement?.closest("li")?.querySelector<HTMLElement>(STOPS);
  const actions: Record<string, () => void> = {
    ArrowDown: () => stops[index + 1]?.focus(),
    ArrowUp: () => stops[index - 1]?.focus(),
    Home: () => stops[0]?.focus(),
    End: () => stops.at(-1)?.focus(),
    ArrowRight: () =>
      current.ariaExpanded === "false"
        ? current.click()
        : item.querySelector("ul")?.querySelector<HTMLElement>(STOPS)?.focus(),
    ArrowLeft: () => (current.ariaExpanded === "true" ? current.click() : parent?.focus()),
    x: () => current.parentElement?.querySelector("input")?.click(),
  };
  const action = actions[event.key];
  if (action === undefined) return;
  event.preventDefault();
  action();
}
