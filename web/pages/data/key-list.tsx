import type { Entry, Kvorum, Page } from "#client";
import { modifiedText } from "../../logic/format.ts";
import { prefixSteps, visible } from "../../logic/keys.ts";
import { usePoll, useRefresh } from "../../state/use-poll.ts";
import { Card, Empty, Loaded } from "../../ui/basics.tsx";
import { useCursors } from "../../ui/table.tsx";
import type { Follow } from "./use-follow.ts";

const pageKeys = 50;

interface KeyListProps {
  readonly kv: Kvorum;
  readonly prefix: string;
  readonly selected: string | undefined;
  readonly linkTo: (to: { readonly prefix?: string; readonly key?: string }) => string;
  /** The list is loaded again when this changes. */
  readonly version: number;
  readonly reload: () => void;
  readonly follow: Follow;
}

export function KeyList({ kv, prefix, selected, linkTo, version, reload, follow }: KeyListProps) {
  const { cursor, pager } = useCursors();
  const page = usePoll<Page<undefined>>(`page ${cursor}`, async () => {
    for await (const first of kv.scan({ prefix }, { keysOnly: true, limit: pageKeys, cursor }).pages())
      return first;
    return { entries: [], cursor: null };
  });
  useRefresh(page, version);
  const controls = (
    <>
      <label class="field">
        <input type="checkbox" checked={follow.isOn} onChange={follow.toggle} />
        <span>Follow changes</span>
      </label>
      <button type="button" onClick={reload}>
        Reload
      </button>
    </>
  );
  const row = ({ key, revision, contentType, expires, lease }: Entry<undefined>) => (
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
              <Empty>{prefix === "" ? "This keyspace has no keys." : "No key has this prefix."}</Empty>
            )}
            <ul class="list keys">{entries.map(row)}</ul>
            {pager(next)}
          </>
        )}
      </Loaded>
    </Card>
  );
}
