import type { RateFields } from "../../logic/token-form.ts";
import { TextField } from "../../ui/text-field.tsx";

interface RateInputsProps {
  readonly fields: RateFields;
  readonly onChange: (fields: RateFields) => void;
}

export function RateInputs({ fields, onChange }: RateInputsProps) {
  return (
    <>
      <TextField
        label="Requests per second"
        placeholder="unlimited"
        value={fields.requests}
        onChange={(requests) => onChange({ ...fields, requests })}
      />
      <TextField
        label="Bytes per second"
        placeholder="unlimited, or 10 MiB"
        value={fields.bytes}
        onChange={(bytes) => onChange({ ...fields, bytes })}
      />
    </>
  );
}
