import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { submitting } from "./basics.tsx";
import { TextField } from "./text-field.tsx";

interface ConfirmProps {
  readonly label: string;
  readonly question: string;
  /** The text of the button that confirms. */
  readonly verb: string;
  readonly class?: "primary" | "danger";
  readonly disabled?: boolean;
  /** The user must type this to confirm. */
  readonly phrase?: string | undefined;
  readonly onConfirm: () => void;
  /** The consequences. */
  readonly children: ComponentChildren;
}

/** A button that acts only after a confirmation in a modal dialog. */
export function ConfirmButton(props: ConfirmProps) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" class={props.class} disabled={props.disabled} onClick={() => setOpen(true)}>
        {props.label}
      </button>
      {isOpen && <Dialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

/** The first control gets the focus, so Enter alone never confirms. */
function Dialog(props: ConfirmProps & { readonly onClose: () => void }) {
  const { question, verb, phrase, children, onConfirm, onClose } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  const [typed, setTyped] = useState("");
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const confirm = (): void => {
    dialog.current?.close();
    onConfirm();
  };
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={onClose}>
      <form onSubmit={submitting(confirm)}>
        <h2 id={id}>{question}</h2>
        <p>{children}</p>
        {phrase !== undefined && (
          <TextField label={`Type ${phrase} to confirm`} value={typed} onChange={setTyped} />
        )}
        <div class="controls buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            Go back
          </button>
          <button
            type="submit"
            class={props.class === "danger" ? "danger solid" : "primary"}
            disabled={typed !== (phrase ?? "")}
          >
            {verb}
          </button>
        </div>
      </form>
    </dialog>
  );
}
