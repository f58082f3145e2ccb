import type { CommonPrefix, Entry, Kvorum, LevelPage } from "#client";
import { modifiedText } from "../../logic/format.ts";
import { type Grouping, prefixSteps, visible } from "../../logic/keys.ts";
import { navigate } from "../../state/browser.ts";
import { usePoll, useRefresh } from "../../state/use-poll.ts";
import { Card, Empty, Loaded, Select } from "../../ui/basics.tsx";
import { useCursors } from "../../ui/table.tsx";
import type { Follow } from "./use-follow.ts";

const pageKeys = 50;
const groupings = [
  ["/", "/"],
  [":", ":"],
  ["none", "nothing"],
] as const;

/** What a link changes in the route. */
export interface ListTarget {
  readonly prefix?: string;
  readonly key?: string | undefined;
  readonly group?: Grouping;
}

interface KeyListProps {
  readonly kv: Kvorum;
  readonly prefix: string;
  readonly grouping: Grouping;
  readonly selected: string | undefined;
  readonly linkTo: (to: ListTarget) => string;
  /** The list is loaded again when this changes. */
  readonly version: number;
  readonly reload: () => void;
  readonly follow: Follow;
}

export function KeyList({ kv, prefix, grouping, selected, linkTo, version, reload, follow }: KeyListProps) {
  const { cursor, pager } = useCursors();
  const page = usePoll<LevelPage<undefined>>(`page ${cursor}`, async () => {
    const delimiter = grouping === "none" ? undefined : grouping;
    const listing = kv.scan({ prefix }, { keysOnly: true, limit: pageKeys, cursor, delimiter });
    // A page of a level may be short. The limit ends the loop.
    let whole: LevelPage<undefined> = { entries: [], cursor: null };
    for await (const part of listing.pages())
      whole = { entries: [...whole.entries, ...part.entries], cursor: part.cursor };
    return whole;
  });
  useRefresh(page, version);
  const controls = (
    <>
      <Select
        label="Group by"
        value={grouping}
        options={groupings}
        onChange={(group) => navigate(linkTo({ key: selected, group }))}
      />
      <label class="field">
        <input type="checkbox" checked={follow.isOn} onChange={follow.toggle} />
        <span>Follow changes</span>
      </label>
      <button type="button" onClick={reload}>
        Reload
      </button>
    </>
  );
  const prefixRow = ({ prefix: common }: CommonPrefix) => (
    <li key={common}>
      <a class="controls" href={linkTo({ prefix: common })}>
        <strong class="mono grow clipped">{visible(common)}</strong>
        <span class="note" aria-hidden="true">
          ›
        </span>
      </a>
    </li>
  );
  const keyRow = ({ key, revision, contentType, expires, lease }: Entry<undefined>) => (
    <li key={key}>
      <a class="controls" href={linkTo({ key })} aria-current={key === selected ? "true" : undefined}>
        <span class="mono grow clipped">{visible(key)}</span>
        {(lease ?? expires) !== undefined && (
          <span class="chip warning">{lease === undefined ? "ttl" : "lease"}</span>
        )}
        <span class="note clipped type">{contentType.replace(/^application\/|;.*/g, "")}</span>
        <time class="note" title="Modified">
          {modifiedText(revision)}
        </time>
      </a>
    </li>
  );
  return (
    <Card title="Keys" controls={controls}>
      {prefix !== "" && (
        <nav class="crumbs" aria-label="Prefixes">
          <a href={linkTo({ prefix: "" })}>All keys</a>
          {prefixSteps(prefix).map((step) => (
            <a key={step.prefix} class="mono" href={linkTo({ prefix: step.prefix })}>
              {visible(step.part)}
            </a>
          ))}
        </nav>
      )}
      <Loaded from={page}>
        {({ entries, cursor: next }) => (
          <>
            {entries.length === 0 && (
              <Empty>{emptyText(prefix, cursor === undefined && next === null)}</Empty>
            )}
            <ul class="list keys">
              {entries.map((item) => ("prefix" in item ? prefixRow(item) : keyRow(item)))}
            </ul>
            {pager(next)}
          </>
        )}
      </Loaded>
    </Card>
  );
}

/** A listing with keys may still have an empty page, such as the last one after a common prefix. */
function emptyText(prefix: string, isOnlyPage: boolean): string {
  if (!isOnlyPage) return "This page has no keys.";
  return prefix === "" ? "This keyspace has no keys." : "No key has this prefix.";
}
