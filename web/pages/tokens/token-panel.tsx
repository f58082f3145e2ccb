import { useState } from "preact/hooks";
import type { Token } from "../../api/types.ts";
import { time } from "../../logic/format.ts";
import { hrefOf } from "../../logic/route.ts";
import { rateFieldsOf, ratesOf } from "../../logic/token-form.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useUnsaved } from "../../state/unsaved.ts";
import { type Once, useAction } from "../../state/use-action.ts";
import { Card, Failure, submitting } from "../../ui/basics.tsx";
import { ConfirmButton } from "../../ui/confirm.tsx";
import { Grants } from "../../ui/grants.tsx";
import { TextField } from "../../ui/text-field.tsx";
import type { Change } from "./change-notice.tsx";
import { RateInputs } from "./rate-inputs.tsx";

interface TokenPanelProps {
  readonly token: Token;
  readonly onChange: (change: Change) => void;
  readonly onClose: () => void;
}

/** Sets the rates of one token, rotates it, or revokes it. */
export function TokenPanel({ token, onChange, onClose }: TokenPanelProps) {
  const { api, access } = useDashboard();
  const { admin } = api.kv;
  const { name, created, rotated, overlap_until: overlapUntil } = token;
  const action = useAction();
  const [rateFields, setRateFields] = useState(rateFieldsOf(token));
  const [overlap, setOverlap] = useState("1h");
  const [original] = useState(JSON.stringify(rateFields));
  const isEdited = JSON.stringify(rateFields) !== original;
  const release = useUnsaved(isEdited ? `Discard the new rates of ${name}?` : undefined, ["name"]);
  const change = (text: string, send: (once: Once) => Promise<Omit<Change, "text">>, closes = true): void =>
    action.run(async (once) => {
      onChange({ ...(await send(once)), text });
      if (!closes) return;
      release();
      onClose();
    }, text);
  // A rotation does not save the rates, so edited ones stay in the form.
  const rotate = (): void =>
    change(`Rotated ${name}.`, () => admin.rotateToken(name, { overlap }), !isEdited);
  const setRates = (): Promise<Token> => {
    const rates = ratesOf(rateFields);
    return typeof rates === "string" ? Promise.reject(new Error(rates)) : admin.changeToken(name, rates);
  };
  const isOwn = name === access.name;
  const note = [
    `created ${time(created)}`,
    rotated && `rotated ${time(rotated)}`,
    overlapUntil && `the replaced secret is valid until ${time(overlapUntil)}`,
  ];
  const controls = (
    <>
      <a href={hrefOf("audit", { by: name })}>Its audit records</a>
      <ConfirmButton
        label="Revoke…"
        class="danger"
        question={`Revoke ${name}?`}
        verb="Revoke token"
        disabled={action.isBusy}
        onConfirm={() => change(`Revoked ${name}.`, (once) => admin.revokeToken(name, {}, once))}
      >
        Every client with this token loses its access, its watches and its Redis connections. This cannot be
        undone.{isOwn && " You are signed in with this token."}
      </ConfirmButton>
    </>
  );
  return (
    <Card takesFocus title={`Token ${name}`} note={note.filter(Boolean).join(", ")} controls={controls}>
      <div class="body">
        <Grants grants={token.grants} />
        <form class="fields" onSubmit={submitting(() => change(`Set the rates of ${name}.`, setRates))}>
          <RateInputs fields={rateFields} onChange={setRateFields} />
          <button type="submit" class="primary" disabled={action.isBusy}>
            Set rates
          </button>
        </form>
        <div class="fields">
          <TextField label="Keep the old secret for" value={overlap} onChange={setOverlap} />
          <ConfirmButton
            label="Rotate…"
            question={`Give ${name} a new secret?`}
            verb="Rotate token"
            disabled={action.isBusy || overlap === ""}
            onConfirm={rotate}
          >
            The old secret stops working after {overlap}. Give the clients the new one before then.
            {isOwn && " You are signed in with this token, and lose this page when the old secret ends."}
          </ConfirmButton>
        </div>
      </div>
      <Failure error={action.error} />
    </Card>
  );
}
