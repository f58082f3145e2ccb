/**
 * The preview of an undo, and its real run.
 * @module
 */
import { defaultSeams, fromJson, textOf, utf8Of } from "#client/internal";
import type { Selection, Tone, UndoneKey } from "../../api/types.ts";
import { bytes, count, exactTime, plural } from "../../logic/format.ts";
import { explain } from "../../logic/history-errors.ts";
import { visible } from "../../logic/keys.ts";
import { hrefOf } from "../../logic/route.ts";
import { historyHref } from "../../logic/selection.ts";
import { revertedBy, runOf, skipReasons, totalsOf } from "../../logic/undo.ts";
import { useDashboard } from "../../state/dashboard.ts";
import type { Undoing, UndoJob } from "../../state/use-undo.ts";
import { Badge, Card, Empty, Notice, Stats } from "../../ui/basics.tsx";
import { ConfirmButton } from "../../ui/confirm.tsx";
import { type Column, Table } from "../../ui/table.tsx";
import { Explained, ScopeText } from "./parts.tsx";

const stateTones: Readonly<Record<UndoJob["state"], Tone>> = {
  running: "info",
  stopped: "warning",
  failed: "critical",
  done: "good",
};

export function Preview({ preview }: { readonly preview: Undoing }) {
  const { undo } = useDashboard();
  const { job } = preview;
  if (job === undefined) return null;
  const { selection, tally } = job;
  const { restored, deleted, skipped, writes, keys } = totalsOf(tally);
  const request = runOf(selection, tally, `undo-${defaultSeams.hex(6)}`);
  const apply = (): void => {
    if (request !== undefined) undo.start(request, job.href);
    preview.discard();
  };
  const isBusy = undo.job?.state === "running";
  const isWholeKeyspace = selection.key === undefined && selection.prefix === "";
  const until = tally.last === undefined ? selection.until : exactTime(tally.last.until);
  return (
    <Card takesFocus title="Preview" note="Nothing has been changed">
      <Selected selection={request?.selection ?? { ...selection, until }} />
      {job.state === "failed" && (
        <Explained error={job.error} keyspace={selection.keyspace} retry={preview.resume} />
      )}
      {job.state === "running" && (
        <p class="empty" role="status">
          Checking… {plural(keys, "key")} so far.
        </p>
      )}
      {request !== undefined && tally.isNearLimit === true && (
        <Notice tone="warning">
          The history is near its byte limit. The undo's own writes may shorten the window, which would stop
          it halfway. Raise <code>history_keep_bytes</code> first.
        </Notice>
      )}
      {job.state === "done" &&
        (keys === 0 ? <Empty>No change matches, so there is nothing to undo.</Empty> : <Results job={job} />)}
      <footer>
        {job.state === "done" && keys > 0 && writes === 0 && (
          <span class="note">This undo would change no key.</span>
        )}
        {isBusy && <span class="note">Another undo is still running.</span>}
        <div class="controls">
          <button type="button" onClick={preview.discard}>
            Discard
          </button>
          {request !== undefined && (
            <ConfirmButton
              label="Undo…"
              class="danger"
              question={`Revert ${plural(writes, "key")}?`}
              verb="Undo changes"
              phrase={isWholeKeyspace ? selection.keyspace : undefined}
              disabled={isBusy}
              onConfirm={apply}
            >
              This restores {plural(restored, "key")}, deletes {count(deleted)} and skips {count(skipped)},
              within <ScopeText scope={selection} />. A key that has changed since the preview is skipped too.
              The undo can itself be undone.
            </ConfirmButton>
          )}
        </div>
      </footer>
    </Card>
  );
}

/** Shows the latest undo only beside its own selection, so that no other key looks restored. */
export function Run({ href }: { readonly href: string }) {
  const { job, stop, resume, discard } = useDashboard().undo;
  if (job?.run === undefined || job.href !== href) return null;
  const { selection, run, tally, state } = job;
  const { keys, skipped } = totalsOf(tally);
  const hasSkipped = state === "done" && skipped > 0;
  const writes = revertedBy(tally);
  const isInDoubt = tally.hasLostResponse === true && state !== "done";
  const canResume =
    job.state === "failed" ? explain(job.error, selection.keyspace).canRepeat : state === "stopped";
  const hasWritten = writes > 0 || isInDoubt;
  const partial = tally.counts["partial"] ?? 0;
  return (
    <Card
      title="Undo"
      takesFocus={state === "running"}
      note={<code>{run.action}</code>}
      controls={
        hasSkipped ? (
          <Badge tone="warning">keys skipped</Badge>
        ) : (
          <Badge tone={stateTones[state]}>{state}</Badge>
        )
      }
    >
      <Selected selection={selection} />
      {state !== "done" && (
        <div
          class="progress"
          role="progressbar"
          aria-label="Keys"
          aria-valuemin={0}
          aria-valuemax={run.keys}
          aria-valuenow={keys}
        >
          {keys > 0 && <i class={stateTones[state]} style={{ flex: keys }} />}
          <i class="neutral" style={{ flex: Math.max(0, run.keys - keys) }} />
        </div>
      )}
      {job.state === "failed" && <Explained error={job.error} keyspace={selection.keyspace} />}
      {(state === "failed" || state === "stopped") && (
        <Notice tone="warning">
          <strong>The undo is incomplete.</strong> {progressOf(writes, isInDoubt)}
          {canResume && " Continuing is safe, and reverts no key twice."}
        </Notice>
      )}
      {partial > 0 && (
        <Notice tone="critical">
          The transactions of {plural(partial, "key")} may be reverted only in part. Check the keys that are
          listed as partial.
        </Notice>
      )}
      <Results job={job} />
      <footer>
        <span class="note" role="status">
          {state === "done"
            ? `Reverted ${plural(writes, "key")}.`
            : `${count(keys)} of ${plural(run.keys, "key")} checked.`}
          {hasSkipped && ` Skipped ${plural(skipped, "key")}.`}
          {state === "running" && " Keep this tab open."}
        </span>
        <div class="controls">
          {state !== "running" && hasWritten && (
            <a
              class="button"
              href={historyHref(selection, { since: exactTime(run.after), action: run.action })}
            >
              Undo this undo…
            </a>
          )}
          {canResume && (
            <button type="button" class="primary" onClick={resume}>
              Continue
            </button>
          )}
          <button type="button" onClick={state === "running" ? stop : discard}>
            {state !== "running" ? "Close" : job.isStopping ? "Stopping…" : "Stop"}
          </button>
        </div>
      </footer>
    </Card>
  );
}

function progressOf(writes: number, isInDoubt: boolean): string {
  if (!isInDoubt) return `It has reverted ${plural(writes, "key")}.`;
  const known = writes === 0 ? "may have reverted keys" : `has reverted at least ${plural(writes, "key")}`;
  return `It ${known}; a request had no response.`;
}

function Selected({ selection }: { readonly selection: Selection }) {
  const { since, until, by, action, type } = selection;
  const parts = Object.entries({ from: since, until, by, "in the action": action }).map(
    ([word, text]) =>
      text !== undefined && (
        <span key={word}>
          {" "}
          {word} <code>{visible(text)}</code>
        </span>
      ),
  );
  return (
    <p class="selected">
      {type === "put" ? "Puts" : type === "delete" ? "Deletes" : "Changes"} of <ScopeText scope={selection} />
      {parts}.
    </p>
  );
}

/** The counts, then the skipped keys, and then samples of the others. */
function Results({ job: { selection, run, tally, state } }: { readonly job: UndoJob }) {
  const { keyspace, prefix } = selection;
  const totals = totalsOf(tally);
  const restore = run === undefined ? "To restore" : "Restored";
  const remove = run === undefined ? "To delete" : "Deleted";
  const labels: Partial<Record<UndoneKey["result"], string>> = { restored: restore, deleted: remove };
  const keyOf = ({ key }: UndoneKey): string => textOf(fromJson(key));
  const keyColumn = (title: string): Column<UndoneKey> => ({
    title,
    class: "wide mono",
    cell: (row) => <a href={hrefOf("data", { keyspace, prefix, key: keyOf(row) })}>{visible(keyOf(row))}</a>,
  });
  const reasons = Object.entries(skipReasons).filter(([result]) => (tally.counts[result] ?? 0) > 0);
  const listed = (title: string, rows: number, all: number): string =>
    rows < all ? `${title} (${count(rows)} of ${count(all)})` : title;
  const skippedColumns: Column<UndoneKey>[] = [
    keyColumn(listed("Skipped keys", tally.skipped.length, totals.skipped)),
    { title: "Reason", cell: ({ result }) => <Badge tone="warning">{result}</Badge> },
    { title: "Value not restored", class: "clipped mono", cell: earlierValueOf },
  ];
  const sampleColumns: Column<UndoneKey>[] = [
    keyColumn(listed("Samples", tally.samples.length, totals.keys - totals.skipped)),
    {
      title: "Result",
      cell: ({ result }) => (
        <Badge tone={result === "restored" ? "good" : result === "deleted" ? "critical" : "neutral"}>
          {labels[result] ?? "Already as before"}
        </Badge>
      ),
    },
    { title: "Value", class: "clipped mono minor", cell: earlierValueOf },
  ];
  const hasLists = state !== "running";
  return (
    <>
      <Stats
        items={[
          [restore, count(totals.restored)],
          [remove, count(totals.deleted)],
          ["Already as before", count(totals.unchanged)],
          ["Skipped", count(totals.skipped)],
          ...(tally.indexKeys ? [["Index keys, with their records", count(tally.indexKeys)] as const] : []),
        ]}
      />
      {hasLists && totals.skipped > 0 && (
        <section class="part" aria-label="Skipped keys">
          <ul class="body">
            {reasons.map(([result, reason]) => (
              <li key={result}>
                <strong>
                  {count(tally.counts[result])} {result}:
                </strong>{" "}
                {reason}
              </li>
            ))}
          </ul>
          <Table columns={skippedColumns} rows={tally.skipped} keyOf={keyOf} pageRows={5} empty="" />
        </section>
      )}
      {hasLists && tally.samples.length > 0 && (
        <section class="part" aria-label="Samples">
          <Table columns={sampleColumns} rows={tally.samples} keyOf={keyOf} pageRows={5} empty="" />
        </section>
      )}
    </>
  );
}

function earlierValueOf({ result, value, at, absent }: UndoneKey): string {
  if (absent === true) return "(absent)";
  if (value === undefined) return result === "restored" || at !== undefined ? "(too long to show)" : "";
  const content = fromJson(value);
  const text = utf8Of(content);
  return text === undefined ? `(${bytes(content.length)} of binary data)` : visible(text);
}
