/**
 * The small components that all pages share.
 * @module
 */
import type { ComponentChildren } from "preact";
import type { Tone } from "../api/types.ts";
import { capital, detailOf, errorText } from "../logic/format.ts";
import { hrefOf } from "../logic/route.ts";
import { useFocus } from "../state/focus.ts";
import type { Polled } from "../state/use-poll.ts";

interface Parent {
  readonly children?: ComponentChildren;
}

export function PageHead({ title, children }: Parent & { readonly title: ComponentChildren }) {
  return (
    <div class="page-head">
      <h1>{title}</h1>
      <div class="controls">{children}</div>
    </div>
  );
}

interface CardProps extends Parent {
  readonly title: string;
  readonly note?: ComponentChildren;
  readonly controls?: ComponentChildren;
  /** For a card that the user has opened: it takes the focus, and so scrolls into view. */
  readonly takesFocus?: boolean;
}

export function Card({ title, note, controls, takesFocus = false, children }: CardProps) {
  const card = useFocus<HTMLElement>(takesFocus);
  return (
    <section ref={card} class="card" aria-label={title} tabIndex={-1}>
      <header>
        <h2>{title}</h2>
        {note !== undefined && <span class="note">{note}</span>}
        {controls !== undefined && <div class="controls">{controls}</div>}
      </header>
      {children}
    </section>
  );
}

export function Badge({ tone, children }: Parent & { readonly tone: Tone }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Notice({
  tone,
  children,
  action,
}: Parent & { readonly tone: Tone; readonly action?: ComponentChildren }) {
  return (
    <div class={`notice ${tone}`} role={tone === "critical" || tone === "warning" ? "alert" : "status"}>
      <div>{children}</div>
      {action !== undefined && <div class="controls">{action}</div>}
    </div>
  );
}

export function Failure({ error }: { readonly error: unknown }) {
  return error === undefined ? null : <Notice tone="critical">{capital(errorText(error))}.</Notice>;
}

export function Empty({ children }: Parent) {
  return <p class="empty">{children}</p>;
}

/** Shows a polled value, or why there is none. A value whose update failed stays, with the reason. */
export function Loaded<T>({
  from,
  children,
}: {
  readonly from: Polled<T>;
  readonly children: (data: T) => ComponentChildren;
}) {
  const { data, error, refresh } = from;
  if (data !== undefined)
    return (
      <div class="loaded">
        {error !== undefined && <p class="notice warning stale">Not updated: {detailOf(error)}.</p>}
        {children(data)}
      </div>
    );
  if (error === undefined) return <p class="empty loading">Loading…</p>;
  return (
    <p class="empty" role="alert">
      Could not load this: {detailOf(error)}.{" "}
      <button type="button" class="link" onClick={refresh}>
        Try again
      </button>
    </p>
  );
}

export function Stats({
  items,
}: {
  readonly items: readonly (readonly [label: string, value: ComponentChildren])[];
}) {
  return (
    <dl class="stats">
      {items.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

interface ChoiceProps<T> {
  readonly label: string;
  readonly value: T;
  readonly options: readonly (readonly [value: T, text: string])[];
  readonly onChange: (value: T) => void;
}

export function Segments<T extends string>({ label, value, options, onChange }: ChoiceProps<T>) {
  return (
    <fieldset class="segments" aria-label={label}>
      {options.map(([own, text]) => (
        <button key={own} type="button" aria-pressed={own === value} onClick={() => onChange(own)}>
          {text}
        </button>
      ))}
    </fieldset>
  );
}

export function Select<T extends string>({ label, value, options, onChange }: ChoiceProps<T>) {
  return (
    <label class="field">
      <span>{label}</span>
      <select aria-label={label} value={value} onChange={(event) => onChange(event.currentTarget.value as T)}>
        {options.map(([own, text]) => (
          <option key={own} value={own}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

/** @param share - from 0 to 1 */
export function Meter({ share }: { readonly share: number }) {
  return (
    <span class="meter info" aria-hidden="true">
      <span style={{ width: `${Math.min(1, share || 0) * 100}%` }} />
    </span>
  );
}

export function Legend({ items }: { readonly items: readonly (readonly [colour: string, text: string])[] }) {
  return (
    <ul class="legend">
      {items.map(([colour, text]) => (
        <li key={text}>
          <i style={{ background: `var(--${colour})` }} />
          {text}
        </li>
      ))}
    </ul>
  );
}

export function ShardLink({ id }: { readonly id: number }) {
  return <a href={hrefOf("shards", { id })}>{id}</a>;
}

export function NodeLink({ name }: { readonly name: string }) {
  return <a href={hrefOf("nodes", { name })}>{name}</a>;
}

/** Runs `run` in place of the browser's submission. */
export function submitting(run: () => void): (event: Event) => void {
  return (event) => {
    event.preventDefault();
    run();
  };
}
