import { type Format, viewOf } from "../logic/values.ts";

/** Shows a stored value, read-only. Hex has fixed columns, so its lines do not wrap. */
export function ValueView({
  label,
  value,
  format,
}: {
  readonly label: string;
  readonly value: Uint8Array;
  readonly format: Format;
}) {
  return (
    <textarea
      class="value"
      aria-label={label}
      readOnly
      wrap={format === "hex" ? "off" : "soft"}
      placeholder="The value is empty."
      value={viewOf(value, format)}
    />
  );
}
