import type { ComponentChildren } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Content, Version } from "../../api/types.ts";
import { diffOf, editsMax, type Row } from "../../logic/diff.ts";
import { bytes, count, plural, time } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { formatsOf, shownBytesMax } from "../../logic/values.ts";
import { download } from "../../state/browser.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Card, Empty, Loaded, Notice, Segments, Stats } from "../../ui/basics.tsx";
import { ValueView } from "../../ui/value-view.tsx";
import { CommitTime } from "./parts.tsx";

/** Null for an absent key, and `unknown` for a time before the window. */
type Side = Content | null | "unknown";
type View = "diff" | "before" | "after";

const withoutRows = {
  binary: "Binary values have no diff",
  large: `Values above ${bytes(shownBytesMax)} have no diff`,
  rewritten: `More than ${count(editsMax)} lines differ, so there is no diff`,
};

interface ComparisonProps {
  readonly keyspace: string;
  readonly version: Version;
  /** Further controls. */
  readonly children: ComponentChildren;
}

/** A version beside the content that it replaced. */
export function Comparison({ keyspace, version, children }: ComparisonProps) {
  const { api } = useDashboard();
  const before = usePoll<Side>("before", () => api.contentBefore(keyspace, version));
  const [view, setView] = useState<View>("diff");
  const after = version.content ?? null;
  const side = { diff: undefined, before: before.data, after }[view];
  const note = (
    <>
      {version.type} at <CommitTime micros={version.time} />
      {version.action !== undefined && ` in ${version.action}`}
    </>
  );
  return (
    <Card title="Difference" note={note}>
      <Loaded from={before}>
        {(old) => (
          <>
            <Stats items={factsOf(old, after)} />
            {side === undefined ? <Lines before={old} after={after} /> : <Whole side={side} />}
          </>
        )}
      </Loaded>
      <footer>
        <Segments
          label="Version"
          value={view}
          options={[
            ["diff", "Diff"],
            ["before", "Before"],
            ["after", "After"],
          ]}
          onChange={setView}
        />
        <div class="controls">
          {side != null && side !== "unknown" && (
            <button type="button" onClick={() => download(version.key, side.value)}>
              Download
            </button>
          )}
          {children}
        </div>
      </footer>
    </Card>
  );
}

/** The size, and the metadata that differs. */
function factsOf(before: Side, after: Side): [string, string][] {
  const sizeOf = (side: Side): string =>
    side === "unknown" ? side : side === null ? "absent" : bytes(side.value.length);
  const size: [string, string] = ["Size", `${sizeOf(before)} → ${sizeOf(after)}`];
  if (before === null || after === null || before === "unknown" || after === "unknown") return [size];
  const facts: Record<string, (content: Content) => string> = {
    "Content type": ({ contentType }) => visible(contentType) || "none",
    Expires: ({ expires }) => (expires === undefined ? "never" : time(expires.getTime())),
    Lease: ({ lease = "none" }) => lease,
  };
  const changed = Object.entries(facts).filter(([, of]) => of(before) !== of(after));
  return [size, ...changed.map(([label, of]): [string, string] => [label, `${of(before)} → ${of(after)}`])];
}

function Lines({ before, after }: { readonly before: Side; readonly after: Content | null }) {
  const diff = useMemo(() => (before === "unknown" ? undefined : diffOf(before, after)), [before]);
  if (diff === undefined) return <Whole side="unknown" />;
  if (diff.kind === "equal") return <Empty>The value is the same as before.</Empty>;
  if ("offset" in diff)
    return (
      <Notice tone="neutral">
        {withoutRows[diff.kind]}.{" "}
        {before !== null &&
          after !== null &&
          `The first difference is at byte offset ${count(diff.offset)}. `}
        Choose Before or After to see or download a value.
      </Notice>
    );
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
    <section class="diff mono" aria-label="Changed lines" tabIndex={0}>
      {diff.rows.map(rowOf)}
    </section>
  );
}

function rowOf(row: Row) {
  if (row.kind === "fold") return <div class="fold">{plural(row.lines, "unchanged line")}</div>;
  if (row.kind === "same") return <div>{row.text}</div>;
  return row.kind === "added" ? <ins class="good">{row.text}</ins> : <del class="critical">{row.text}</del>;
}

function Whole({ side }: { readonly side: Side }) {
  if (side === "unknown") return <Empty>The value before this change is outside the window.</Empty>;
  if (side === null) return <Empty>The key did not exist.</Empty>;
  const [format] = formatsOf(side.value, side.contentType);
  return (
    <>
      <ValueView label="Value of the version" value={side.value} format={format} />
      {side.value.length > shownBytesMax && (
        <Notice tone="neutral">Only the first {bytes(shownBytesMax)} are shown.</Notice>
      )}
    </>
  );
}
