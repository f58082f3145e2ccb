/**
 * The controls that select a keyspace and a prefix.
 * @module
 */
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { grantsOf } from "../logic/permissions.ts";
import { navigate } from "../state/browser.ts";
import { useDashboard } from "../state/dashboard.ts";
import { useKeyspaces } from "../state/use-keyspaces.ts";
import { Select, submitting } from "./basics.tsx";

/** Offers the cluster's keyspaces or, to a restricted token, those of its grants. */
export function KeyspaceSelect({
  keyspace,
  onChange,
}: {
  readonly keyspace: string;
  readonly onChange: (keyspace: string) => void;
}) {
  const { access } = useDashboard();
  const granted = grantsOf(access, "read").flatMap((grant) => grant.keyspace ?? []);
  const keyspaces = useKeyspaces();
  const names = new Set([...(keyspaces.data ?? []).map(({ name }) => name), ...granted, keyspace]);
  const options = [...names].map((name) => [name, name] as const);
  return <Select label="Keyspace" value={keyspace} options={options} onChange={onChange} />;
}

/** A pause in typing after which the page shows the typed prefix. A shorter one would cost more listings. */
const typingPauseMs = 400;

export interface PrefixField {
  /** The text of the field. A control outside `Scoped` acts on this prefix, and not on that of the route. */
  readonly text: string;
  /** Whether the route has yet to follow the field. */
  readonly isAhead: boolean;
  readonly type: (text: string) => void;
  readonly apply: () => void;
}

/**
 * The field of the route's prefix. The route follows it after Enter or a pause, and every other navigation
 * resets it, so the field never keeps showing a prefix that the page does not use.
 */
export function usePrefixField(prefix: string, linkTo: (prefix: string) => string): PrefixField {
  const [typed, type] = useState<string | undefined>(undefined);
  const text = typed ?? prefix;
  const isAhead = text !== prefix;
  const apply = (): void => {
    type(undefined);
    navigate(linkTo(text));
  };
  useLayoutEffect(() => type(undefined), [location.hash]);
  useLayoutEffect(() => {
    if (!isAhead) return;
    const timer = setTimeout(apply, typingPauseMs);
    return () => clearTimeout(timer);
  }, [text, isAhead]);
  return { text, isAhead, type, apply };
}

export function PrefixForm({
  field,
  placeholder,
}: {
  readonly field: PrefixField;
  readonly placeholder: string;
}) {
  return (
    <form class="controls" onSubmit={submitting(field.apply)}>
      <input
        type="text"
        aria-label="Prefix"
        autocomplete="off"
        placeholder={placeholder}
        value={field.text}
        onInput={(event) => field.type(event.currentTarget.value)}
      />
      <button type="submit">Browse</button>
    </form>
  );
}

/** The content for the route's prefix. It accepts no input while the field shows another prefix. */
export function Scoped({
  field,
  children,
}: {
  readonly field: PrefixField;
  readonly children: ComponentChildren;
}) {
  return (
    <div class="stack" inert={field.isAhead}>
      {children}
    </div>
  );
}
