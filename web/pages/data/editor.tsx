import { useState } from "preact/hooks";
import type { Kvorum } from "#client";
import {
  becomesPermanent,
  draftOf,
  encodeDraft,
  type Format,
  formatsOf,
  jsonWarningOf,
  viewOf,
} from "../../logic/values.ts";
import { useFocus } from "../../state/focus.ts";
import { useUnsaved } from "../../state/unsaved.ts";
import { Failure, Notice, Segments } from "../../ui/basics.tsx";
import { ConfirmButton } from "../../ui/confirm.tsx";
import { type Conflict, useSave, type Version } from "./use-save.ts";

export const formatNames: Readonly<Record<Format, string>> = { json: "JSON", text: "Text", hex: "Hex" };
const contentTypes: Readonly<Record<Format, string>> = {
  json: "application/json",
  text: "text/plain; charset=utf-8",
  hex: "application/octet-stream",
};

/** The parameters of the route that select the edited key. */
const place = ["keyspace", "prefix", "key", "new", "view"];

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
  const [original] = useState(() => (base === null ? "" : draftOf(base.value, format)));
  const [draft, setDraft] = useState(original);
  const release = useUnsaved(draft === original ? undefined : "Discard your unsaved value?", place);
  // A new key starts with its name.
  const field = useFocus<HTMLTextAreaElement>(base !== null);
  const end = (isSaved: boolean): void => {
    release();
    onEnd(isSaved);
  };
  const saving = useSave(kv, name, () => end(true));
  const encoded = encodeDraft(draft, format);
  const contentType = base?.contentType || contentTypes[format];
  const warning = typeof encoded === "string" ? undefined : jsonWarningOf(encoded, contentType);
  const save = (expected: Version): void => {
    if (typeof encoded !== "string") saving.save(encoded, contentType, expected);
  };
  const cannotSave = saving.isBusy || typeof encoded === "string" || name === "";
  const current = saving.conflict?.current;
  return (
    <>
      <textarea
        ref={field}
        class="value editing"
        aria-label="New value"
        spellcheck={false}
        readOnly={saving.isBusy}
        value={draft}
        onInput={(event) => setDraft(event.currentTarget.value)}
      />
      {typeof encoded === "string" && draft !== "" && <Notice tone="neutral">{encoded}</Notice>}
      {warning !== undefined && draft !== "" && <Notice tone="neutral">{warning}</Notice>}
      {saving.conflict !== undefined && <NotSaved isNew={base === null} {...saving.conflict} />}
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
          <button type="button" onClick={() => end(false)}>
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

function NotSaved({ isNew, current, isInDoubt }: Conflict & { readonly isNew: boolean }) {
  const what = isNew
    ? "The key already exists"
    : `The key was ${current === null ? "deleted" : "changed"} while you were editing`;
  return (
    <>
      <Notice tone="warning">
        <strong>Not saved.</strong> {what}
        {isInDoubt && ", possibly after your earlier save"}.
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
