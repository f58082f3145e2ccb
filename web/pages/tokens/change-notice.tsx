import type { Token } from "../../api/types.ts";
import { capital, names } from "../../logic/format.ts";
import { useFocus } from "../../state/focus.ts";
import { Notice } from "../../ui/basics.tsx";

/** A change of a token that has succeeded, with the parts of its response that the user must see. */
export interface Change extends Pick<Token, "secret" | "unconfirmed" | "warnings"> {
  readonly text: string;
}

export function ChangeNotice({
  change,
  onDismiss,
}: {
  readonly change: Change;
  readonly onDismiss: () => void;
}) {
  const { text, secret, unconfirmed = [], warnings = [] } = change;
  const button = useFocus<HTMLButtonElement>();
  const dismiss = (
    <button ref={button} type="button" onClick={onDismiss}>
      {secret === undefined ? "Dismiss" : "I have copied it"}
    </button>
  );
  return (
    <Notice tone={unconfirmed.length + warnings.length > 0 ? "warning" : "good"} action={dismiss}>
      <strong>{text}</strong>
      {secret !== undefined && (
        <>
          {" "}
          Copy its secret now. It is stored nowhere, and cannot be shown again.
          <code class="command">{secret}</code>
        </>
      )}
      {unconfirmed.length > 0 && (
        <p>Not confirmed by {names(unconfirmed)}, where the token may still work as before.</p>
      )}
      {warnings.map((warning) => (
        <p key={warning}>{capital(warning)}.</p>
      ))}
    </Notice>
  );
}
