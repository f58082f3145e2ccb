/**
 * What only this page holds, such as a draft or a new secret. The user is asked before it is lost.
 * @module
 */
import { useLayoutEffect, useRef } from "preact/hooks";
import type { Route } from "../logic/route.ts";

interface Unsaved {
  readonly question: string;
  readonly parameters: readonly string[] | "any route";
}

const all = new Set<{ readonly current: Unsaved }>();

/**
 * @param question - undefined while there is nothing to lose
 * @param parameters - those of the route that remove the component when they change, as another page does
 * @returns a function that ends the questions, for a navigation before the next render
 */
export function useUnsaved(question: string | undefined, parameters: Unsaved["parameters"]): () => void {
  const own = useRef<Unsaved>({ question: "", parameters });
  own.current = { question: question ?? "", parameters };
  const release = (): void => void all.delete(own);
  useLayoutEffect(() => {
    if (question === undefined) return;
    const ask = (event: Event): void => event.preventDefault();
    all.add(own);
    addEventListener("beforeunload", ask);
    return () => {
      release();
      removeEventListener("beforeunload", ask);
    };
  }, [question === undefined]);
  return release;
}

export function hasUnsaved(): boolean {
  return all.size > 0;
}

/** Asks about everything that the change of route would lose. */
export function mayNavigate(from: Route, to: Route): boolean {
  const differs = (name: string): boolean => from.parameters[name] !== to.parameters[name];
  return mayLose(
    ({ parameters }) => parameters !== "any route" && (from.page !== to.page || parameters.some(differs)),
  );
}

export function mayLeavePage(): boolean {
  return mayLose(({ parameters }) => parameters !== "any route");
}

export function maySignOut(): boolean {
  return mayLose(() => true);
}

function mayLose(isLost: (unsaved: Unsaved) => boolean): boolean {
  return [...all].every(({ current }) => !isLost(current) || confirm(current.question));
}
