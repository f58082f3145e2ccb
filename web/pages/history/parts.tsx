/**
 * What the views of key history share.
 * @module
 */
import type { ComponentChildren } from "preact";
import type { Scope, Tone, Version } from "../../api/types.ts";
import { exactTime, preciseTime, time } from "../../logic/format.ts";
import { explain } from "../../logic/history-errors.ts";
import { visible } from "../../logic/keys.ts";
import type { Polled } from "../../state/use-poll.ts";
import { Badge, Notice } from "../../ui/basics.tsx";
import type { Column } from "../../ui/table.tsx";

const typeTones: Readonly<Record<Version["type"], Tone>> = {
  put: "info",
  delete: "warning",
  expire: "neutral",
};

export function CommitTime({ micros }: { readonly micros: number }) {
  const ms = Math.floor(micros / 1_000);
  return (
    <time dateTime={new Date(ms).toISOString()} title={exactTime(micros)}>
      {preciseTime(ms)}
    </time>
  );
}

export const typeColumn: Column<Version> = {
  title: "Change",
  cell: ({ type }) => <Badge tone={typeTones[type]}>{type}</Badge>,
};

export const originColumns: readonly Column<Version>[] = [
  { title: "Author", class: "clipped", cell: ({ by = "–" }) => by },
  { title: "Action", class: "clipped mono minor", cell: ({ action = "–" }) => action },
];

export function ScopeText({ scope: { keyspace, prefix, key } }: { readonly scope: Scope }) {
  if (key === undefined && prefix === "") return <>all keys of keyspace {keyspace}</>;
  return (
    <>
      {key === undefined ? "the keys with the prefix" : "the key"}{" "}
      <code class="key">{visible(key ?? prefix)}</code> in keyspace {keyspace}
    </>
  );
}

interface ExplainedProps {
  readonly error: unknown;
  readonly keyspace: string;
  /** Offered if the request may succeed later. */
  readonly retry?: () => void;
}

export function Explained({ error, keyspace, retry }: ExplainedProps) {
  const { text, command, canRepeat } = explain(error, keyspace);
  const action =
    canRepeat && retry !== undefined ? (
      <button type="button" onClick={retry}>
        Try again
      </button>
    ) : undefined;
  return (
    <Notice tone={command === undefined ? "critical" : "neutral"} action={action}>
      {text} {command !== undefined && <code class="command">{command}</code>}
    </Notice>
  );
}

interface ListingProps {
  readonly from: Polled<unknown>;
  readonly keyspace: string;
  readonly children: ComponentChildren;
}

/** Replaces a listing of key history that has failed by the explanation. */
export function Listing({ from, keyspace, children }: ListingProps) {
  if (from.error === undefined) return children;
  return <Explained error={from.error} keyspace={keyspace} retry={from.refresh} />;
}

export function windowNote(earliestMicros: number | undefined): string | undefined {
  return earliestMicros === undefined ? undefined : `History starts at ${time(earliestMicros / 1_000)}`;
}
