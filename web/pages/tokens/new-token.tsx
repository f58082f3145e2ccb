import { useState } from "preact/hooks";
import { KvorumError } from "#client";
import { isRestrictable, roles } from "../../logic/permissions.ts";
import { hrefOf } from "../../logic/route.ts";
import { type GrantFields, grantOf, rateFieldsOf, ratesOf } from "../../logic/token-form.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useUnsaved } from "../../state/unsaved.ts";
import { isInDoubt, type Once, useAction } from "../../state/use-action.ts";
import { Card, Failure, Select, submitting } from "../../ui/basics.tsx";
import { TextField } from "../../ui/text-field.tsx";
import type { Change } from "./change-notice.tsx";
import { RateInputs } from "./rate-inputs.tsx";

const firstGrant: GrantFields = { role: "read", keyspace: "default", prefix: "" };

export function NewToken({ onChange }: { readonly onChange: (change: Change) => void }) {
  const { api } = useDashboard();
  const creation = useAction();
  const [name, setName] = useState("");
  const [ttl, setTtl] = useState("");
  const [rateFields, setRateFields] = useState(rateFieldsOf({}));
  const [grants, setGrants] = useState<readonly GrantFields[]>([firstGrant]);
  const form = JSON.stringify([name, ttl, rateFields, grants]);
  const [blank] = useState(form);
  const release = useUnsaved(form === blank ? undefined : "Discard the new token?", ["new"]);
  const create = async (once: Once): Promise<void> => {
    const rates = ratesOf(rateFields);
    if (typeof rates === "string") throw new Error(rates);
    const fields = { name, grants: grants.map(grantOf), ttl: ttl === "" ? null : ttl, ...rates };
    const token = await api.kv.admin.createToken(fields, once).catch((error: unknown) => {
      // The server has recognised a repeat, and does not store the first response's secret.
      if (!KvorumError.is(error, "conflict") || !isInDoubt(error)) throw error;
      return { warnings: ["its secret was lost with a response: rotate the token for a new one"] };
    });
    release();
    onChange({ ...token, text: `Created ${name}.` });
  };
  return (
    <Card title="New token">
      <form onSubmit={submitting(() => creation.run(create, form))}>
        <div class="body">
          <div class="fields">
            <TextField
              takesFocus
              label="Name"
              placeholder="such as billing"
              value={name}
              onChange={setName}
            />
            <TextField label="Expires after" placeholder="never, or 90d" value={ttl} onChange={setTtl} />
            <RateInputs fields={rateFields} onChange={setRateFields} />
          </div>
          {grants.map((grant, i) => (
            <GrantInputs
              key={i}
              label={`Grant ${i + 1}`}
              grant={grant}
              onChange={(next) => setGrants(grants.with(i, next))}
              onRemove={grants.length > 1 && (() => setGrants(grants.toSpliced(i, 1)))}
            />
          ))}
          <button type="button" onClick={() => setGrants([...grants, firstGrant])}>
            Add a grant
          </button>
        </div>
        <Failure error={creation.error} />
        <footer>
          <div class="controls">
            <a class="button" href={hrefOf("tokens")} onClick={release}>
              Cancel
            </a>
            <button type="submit" class="primary" disabled={name === "" || creation.isBusy}>
              Create
            </button>
          </div>
        </footer>
      </form>
    </Card>
  );
}

interface GrantInputsProps {
  readonly label: string;
  readonly grant: GrantFields;
  readonly onChange: (grant: GrantFields) => void;
  /** False for the only grant. */
  readonly onRemove: (() => void) | false;
}

function GrantInputs({ label, grant, onChange, onRemove }: GrantInputsProps) {
  return (
    <fieldset class="fields" aria-label={label}>
      <Select
        label="Role"
        value={grant.role}
        options={roles.map((role) => [role, role])}
        onChange={(role) => onChange({ ...grant, role })}
      />
      {isRestrictable(grant.role) && (
        <>
          <TextField
            label="Keyspace"
            placeholder="all, and the cluster"
            value={grant.keyspace}
            onChange={(keyspace) => onChange({ ...grant, keyspace })}
          />
          <TextField
            label="Prefix"
            placeholder="all keys"
            value={grant.prefix}
            onChange={(prefix) => onChange({ ...grant, prefix })}
          />
        </>
      )}
      {onRemove && (
        <button type="button" onClick={onRemove}>
          Remove
        </button>
      )}
    </fieldset>
  );
}
