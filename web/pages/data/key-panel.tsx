import { useState } from "preact/hooks";
import { bytes as asBytes, type Entry, type Kvorum } from "#client";
import { bytes, modifiedText, time } from "../../logic/format.ts";
import { keepsNoHistory } from "../../logic/history-errors.ts";
import { visible } from "../../logic/keys.ts";
import { grantsText } from "../../logic/permissions.ts";
import { hrefOf } from "../../logic/route.ts";
import { type Format, formatsOf, shownBytesMax } from "../../logic/values.ts";
import { download } from "../../state/browser.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useFocus } from "../../state/focus.ts";
import { useAction } from "../../state/use-action.ts";
import { usePoll, useRefresh } from "../../state/use-poll.ts";
import { Card, Empty, Failure, Loaded, Segments, Stats } from "../../ui/basics.tsx";
import { ConfirmButton } from "../../ui/confirm.tsx";
import { TextField } from "../../ui/text-field.tsx";
import { ValueView } from "../../ui/value-view.tsx";
import { Editor, formatNames } from "./editor.tsx";

type Stored = Entry<Uint8Array>;

interface PanelProps {
  readonly kv: Kvorum;
  /** Receives the key to show next, if any. */
  readonly onWritten: (key: string | undefined) => void;
}

export function NewKeyPanel({ kv, prefix, onWritten }: PanelProps & { readonly prefix: string }) {
  const [key, setKey] = useState(prefix);
  return (
    <Card title="New key">
      <div class="body">
        <TextField takesFocus label="Key" class="mono" value={key} onChange={setKey} />
      </div>
      <Editor kv={kv} name={key} base={null} onEnd={(isSaved) => onWritten(isSaved ? key : undefined)} />
    </Card>
  );
}

/** @param version - the value is loaded again when this changes */
export function KeyPanel({
  kv,
  keyspace,
  name,
  version,
  onWritten,
}: PanelProps & { readonly keyspace: string; readonly name: string; readonly version: number }) {
  const entry = usePoll<Stored | null>(name, () => kv.at("", asBytes).get(name));
  useRefresh(entry, version);
  /**
   * The entry as it was when editing began. Later changes must not replace it, or the save would overwrite
   * them unseen.
   */
  const [base, setBase] = useState<Stored | undefined>(undefined);
  const [wasEdited, setEdited] = useState(false);
  const card = useFocus<HTMLElement>();
  const onKeyDown = (event: KeyboardEvent): void => {
    const isInDialog = card.current?.querySelector("dialog") != null;
    if (event.key === "Escape" && !isInDialog)
      document.querySelector<HTMLElement>(".keys [aria-current]")?.focus();
  };
  const onEnd = (isSaved: boolean): void => {
    setEdited(true);
    setBase(undefined);
    if (isSaved) onWritten(name);
    else entry.refresh();
  };
  return (
    <section ref={card} class="card" aria-label="Value" tabIndex={-1} onKeyDown={onKeyDown}>
      <header>
        <h2 class="mono key">{visible(name)}</h2>
      </header>
      {base !== undefined ? (
        <Editor kv={kv} name={name} base={base} onEnd={onEnd} />
      ) : (
        <Loaded from={entry}>
          {(found) =>
            found === null ? (
              <Empty>This key does not exist.</Empty>
            ) : (
              <Value
                kv={kv}
                entry={found}
                keyspace={keyspace}
                wasEdited={wasEdited}
                onEdit={() => setBase(found)}
                reload={entry.refresh}
                onWritten={onWritten}
              />
            )
          }
        </Loaded>
      )}
    </section>
  );
}

interface ValueProps extends PanelProps {
  readonly keyspace: string;
  readonly entry: Stored;
  /** Whether it replaces the editor, which had the focus. */
  readonly wasEdited: boolean;
  readonly onEdit: () => void;
  readonly reload: () => void;
}

function Value({ kv, keyspace, entry, wasEdited, onEdit, reload, onWritten }: ValueProps) {
  const { access, may } = useDashboard();
  const { key, value, revision, contentType, expires, lease } = entry;
  const formats = formatsOf(value, contentType);
  const [chosen, setFormat] = useState<Format | undefined>(undefined);
  const format = formats.find((one) => one === chosen) ?? formats[0];
  const isCut = value.length > shownBytesMax;
  const removal = useAction();
  const remove = (): void =>
    removal.run(async (once) => {
      if ((await kv.delete(key, { ifRevision: revision, ...once })).ok) return onWritten(key);
      reload();
      throw new Error("nothing was deleted, because the key had changed");
    }, `${revision}`);
  const edit = useFocus<HTMLButtonElement>(wasEdited);
  const ending =
    lease === undefined ? (
      expires === undefined ? (
        "never"
      ) : (
        time(expires.getTime())
      )
    ) : (
      <a href={hrefOf("leases", { id: lease })}>with its lease</a>
    );
  return (
    <>
      <Stats
        items={[
          ["Modified", modifiedText(revision)],
          ["Revision", revision],
          ["Size", bytes(value.length)],
          ["Content type", visible(contentType)],
          ["Expires", ending],
        ]}
      />
      <ValueView label="Stored value" value={value} format={format} />
      <Failure error={removal.error} />
      <footer>
        <Segments
          label="Format"
          value={format}
          options={formats.map((one) => [one, formatNames[one]])}
          onChange={setFormat}
        />
        {isCut && (
          <span class="note">
            Only the first {bytes(shownBytesMax)} are shown, so it cannot be edited here.
          </span>
        )}
        {!may.writesKeys && (
          <span class="note">Your token may not change this key. It has only: {grantsText(access)}</span>
        )}
        <div class="controls">
          <button type="button" onClick={() => download(key, value)}>
            Download
          </button>
          {may.writesKeys && (
            <>
              <ConfirmButton
                key={revision}
                label="Delete…"
                class="danger"
                question="Delete this key?"
                verb="Delete key"
                disabled={removal.isBusy}
                onConfirm={remove}
              >
                <code>{visible(key)}</code> is deleted, unless it has changed since revision {revision}.{" "}
                <Permanence keyspace={keyspace} name={key} />
              </ConfirmButton>
              <button ref={edit} type="button" class="primary" disabled={isCut} onClick={onEdit}>
                Edit
              </button>
            </>
          )}
        </div>
      </footer>
    </>
  );
}

/** Asks for the key's history, because a restricted token may not read the settings of its keyspace. */
function Permanence({ keyspace, name }: { readonly keyspace: string; readonly name: string }) {
  const { api } = useDashboard();
  const { data, error } = usePoll("history", () =>
    api.history({ keyspace, prefix: "", key: name }, { limit: 1, values: false }),
  );
  if (data !== undefined) return <>You can undo this from History, within the window of key history.</>;
  if (keepsNoHistory(error))
    return <strong>This keyspace keeps no key history, so that is permanent.</strong>;
  return <>{error === undefined ? "Checking whether" : "It is unknown whether"} this can be undone.</>;
}
