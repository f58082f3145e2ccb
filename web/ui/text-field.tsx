import { useFocus } from "../state/focus.ts";

interface TextFieldProps {
  readonly label: string;
  readonly placeholder?: string;
  readonly class?: "mono";
  readonly takesFocus?: boolean;
  readonly value: string;
  readonly onChange: (value: string) => void;
}

export function TextField(props: TextFieldProps) {
  const { label, placeholder, takesFocus = false, value, onChange } = props;
  const input = useFocus<HTMLInputElement>(takesFocus);
  return (
    <label class="field stacked">
      <span>{label}</span>
      <input
        ref={input}
        type="text"
        class={props.class}
        autocomplete="off"
        spellcheck={false}
        placeholder={placeholder}
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}
