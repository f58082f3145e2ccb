/**
 * State that the browser keeps: the URL, the colour scheme, an element's width, and storage.
 * @module
 */
import { createContext } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { parseRoute, type Route } from "../logic/route.ts";
import { mayNavigate } from "./unsaved.ts";

/**
 * The route does not change if the user declines to lose something unsaved. The browser has already moved
 * to another entry of its history, so each entry stores its position, from which the way back follows.
 */
export function useRoute(): Route {
  const [route, setRoute] = useState(() => parseRoute(location.hash));
  useLayoutEffect(() => {
    let shown = presentEntry(0);
    let declinedHash: string | undefined;
    const onChange = (): void => {
      if (location.hash === declinedHash) return;
      declinedHash = undefined;
      const isSame = location.hash === shown.hash;
      const entry = presentEntry(isSame ? shown.position : shown.position + 1);
      if (isSame || mayNavigate(parseRoute(shown.hash), parseRoute(entry.hash))) shown = entry;
      else {
        declinedHash = entry.hash;
        history.go(shown.position - entry.position);
      }
      // A declined change renders too, which resets the control that has requested it.
      setRoute(parseRoute(shown.hash));
    };
    // Unlike `hashchange`, this also reports a move between two entries of one route.
    addEventListener("popstate", onChange);
    return () => removeEventListener("popstate", onChange);
  }, []);
  return route;
}

/** @param newPosition - stored if the entry has no position yet */
function presentEntry(newPosition: number): { readonly hash: string; readonly position: number } {
  const stored: unknown = history.state;
  if (typeof stored === "number") return { hash: location.hash, position: stored };
  history.replaceState(newPosition, "");
  return { hash: location.hash, position: newPosition };
}

export function navigate(href: string): void {
  location.hash = href;
  // The browser's own event may come later, and input meanwhile would act on the previous route.
  dispatchEvent(new Event("popstate"));
}

/** Saves a value as a file. The type is fixed, so that the browser never renders a value. */
export function download(key: string, value: Uint8Array): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([value.slice()], { type: "application/octet-stream" }));
  link.download = key.replace(/[^\w.-]+/g, "_").slice(-100);
  link.click();
  URL.revokeObjectURL(link.href);
}

type Area = "sessionStorage" | "localStorage";

/** A string in the browser's storage. If the user has disabled that, it lasts until the page is closed. */
export function useStored(
  area: Area,
  name: string,
): [string | undefined, (value: string | undefined) => void] {
  const [value, setValue] = useState(
    () => withStorage(area, (storage) => storage.getItem(name)) ?? undefined,
  );
  const store = (next: string | undefined): void => {
    withStorage(area, (storage) =>
      next === undefined ? storage.removeItem(name) : storage.setItem(name, next),
    );
    setValue(next);
  };
  return [value, store];
}

function withStorage<T>(area: Area, use: (storage: Storage) => T): T | undefined {
  try {
    return use(window[area]);
  } catch {
    return undefined;
  }
}

export type Theme = "light" | "dark";

/** A canvas does not follow the style sheet, so its component depends on this. */
export const ThemeContext = createContext<Theme>("light");

/** Follows the system's scheme unless the user has chosen the other one. */
export function useTheme(): [Theme, toggle: () => void] {
  const [query] = useState(() => matchMedia("(prefers-color-scheme: dark)"));
  const [system, setSystem] = useState<Theme>(query.matches ? "dark" : "light");
  const [chosen, choose] = useStored("localStorage", "kvorum.theme");
  useEffect(() => {
    query.onchange = () => setSystem(query.matches ? "dark" : "light");
  }, [query]);
  const theme = chosen === "dark" || chosen === "light" ? chosen : system;
  document.documentElement.dataset["theme"] = theme;
  const other = theme === "dark" ? "light" : "dark";
  return [theme, () => choose(other === system ? undefined : other)];
}

/** The value of a colour variable of the style sheet. */
export function colourOf(name: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
}

/** The width in pixels of the element that gets the reference; 0 until it is laid out. */
export function useWidth(): [{ current: HTMLDivElement | null }, number] {
  const element = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(Math.floor(entry?.contentRect.width ?? 0)));
    if (element.current !== null) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return [element, width];
}
