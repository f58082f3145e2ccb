import { useState } from "preact/hooks";
import { bytes, type Entry, type Kvorum } from "#client";
import {
  becomesPermanent,
  draftOf,
  encodeDraft,
  type Format,
  formatsOf,
  jsonWarningOf,
  viewOf,
} from "../../logic/values.ts";
import { useAction } from "../../state/use-action.ts";
import { Failure, Notice, Segments } from "../../ui/basics.tsx";
import { ConfirmButton } from "../../ui/confirm.tsx";

export const formatNames: Readonly<Record<Format, string>> = { json: "JSON", text: "Text", hex: "Hex" };
const contentTypes: Readonly<Record<Format, string>> = {
  json: "application/json",
  text: "text/plain; charset=utf-8",
  hex: "application/octet-stream",
};

/** Null stands for an absent key. */
type Version = Entry<Uint8Array> | null;

interface EditorProps {
  readonly kv: Kvorum;
  readonly name: string;
  /** The version that the user is changing. */
  readonly base: Version;
  readonly onEnd: (isSaved: boolean) => void;
}

/**
 * Every save is a compare-and-swap on a version that the user has seen. It keeps the content type and the
 * expiry.
 */
export function Editor({ kv, name, base, onEnd }: EditorProps) {
  const [format, setFormat] = useState<Format>(
    base === null ? "text" : formatsOf(base.value, base.contentType)[0],
  );
  const [draft, setDraft] = useState(base === null ? "" : draftOf(base.value, format));
  const [conflict, setConflict] = useState<{ readonly name: string; readonly current: Version } | undefined>(
    undefined,
  );
  const saving = useAction();
  const encoded = encodeDraft(draft, format);
  const contentType = base?.contentType || contentTypes[format];
  const warning = typeof encoded === "string" ? undefined : jsonWarningOf(encoded, contentType);
  const save = (expected: Version): void =>
    saving.run(async () => {
      if (typeof encoded === "string") return;
      const keys = kv.at("", { ...bytes, contentType });
      const condition =
        expected === null ? ({ ifAbsent: true } as const) : { ifRevision: expected.revision, keepTtl: true };
      if ((await keys.put(name, encoded, condition)).ok) onEnd(true);
      else setConflict({ name, current: await keys.get(name) });
    });
  const cannotSave = saving.isBusy || typeof encoded === "string" || name === "";
  const current = conflict?.name === name ? conflict.current : undefined;
  return (
    <>
      <textarea
        class="value editing"
        aria-label="New value"
        spellcheck={false}
        value={draft}
        onInput={(event) => setDraft(event.currentTarget.value)}
      />
      {typeof encoded === "string" && draft !== "" && <Notice tone="neutral">{encoded}</Notice>}
      {warning !== undefined && draft !== "" && <Notice tone="neutral">{warning}</Notice>}
      {current !== undefined && <Conflict isNew={base === null} current={current} />}
      <Failure error={saving.error} />
      <footer>
        {base === null ? (
          <Segments
            label="Format"
            value={format}
            options={(["text", "json", "hex"] as const).map((one) => [one, formatNames[one]])}
            onChange={setFormat}
          />
        ) : (
          <span class="note">Saves only if the key is still at revision {base.revision}.</span>
        )}
        <div class="controls">
          <button type="button" onClick={() => onEnd(false)}>
            Discard
          </button>
          {current === undefined ? (
            <button type="button" class="primary" disabled={cannotSave} onClick={() => save(base)}>
              Save
            </button>
          ) : (
            <ConfirmButton
              label="Overwrite…"
              class="danger"
              question="Overwrite the other change?"
              verb="Overwrite"
              disabled={cannotSave}
              onConfirm={() => save(current)}
            >
              Your value replaces {current === null ? "the deletion" : `revision ${current.revision}`}, unless
              the key has changed again.
              {becomesPermanent(base, current) && (
                <strong> Its TTL or lease is gone, so the key will never expire.</strong>
              )}
            </ConfirmButton>
          )}
        </div>
      </footer>
    </>
  );
}

function Conflict({ isNew, current }: { readonly isNew: boolean; readonly current: Version }) {
  const what = isNew
    ? "The key already exists"
    : `The key was ${current === null ? "deleted" : "changed"} while you were editing`;
  return (
    <>
      <Notice tone="warning">
        <strong>Not saved.</strong> {what}.
        {current !== null && ` Revision ${current.revision} has this value:`}
      </Notice>
      {current !== null && (
        <textarea
          class="value short"
          aria-label="Current value"
          readOnly
          value={viewOf(current.value, formatsOf(current.value, current.contentType)[0])}
        />
      )}
    </>
  );
}
