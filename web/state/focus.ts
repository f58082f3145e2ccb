/**
 * Keeps the keyboard's focus at the user's task.
 * @module
 */
import { useLayoutEffect, useRef } from "preact/hooks";

/** The element that gets the reference takes the focus when it appears, and when `when` becomes true. */
export function useFocus<T extends HTMLElement>(when = true): { current: T | null } {
  const element = useRef<T>(null);
  useLayoutEffect(() => {
    if (when) element.current?.focus();
  }, [when]);
  return element;
}

/**
 * When a control with the focus is removed or disabled, gives the focus to its card, or to the card that
 * has replaced it, or else to the root. A browser would leave it nowhere.
 */
export function useKeptFocus(root: { readonly current: HTMLElement | null }): void {
  useLayoutEffect(() => {
    const main = root.current;
    if (main === null) return;
    let control: Element | undefined;
    let title: string | null | undefined;
    const remember = (): void => {
      control = document.activeElement ?? undefined;
      title = control?.closest(".card")?.ariaLabel;
    };
    const observer = new MutationObserver(() => {
      if (control === undefined || (control.isConnected && !control.matches(":disabled"))) return;
      if (document.activeElement !== document.body && document.activeElement !== control) return;
      const cards = [...main.querySelectorAll<HTMLElement>(".card[tabindex]")];
      (cards.find((card) => card.ariaLabel === title) ?? main).focus({ preventScroll: true });
    });
    observer.observe(main, { subtree: true, childList: true, attributeFilter: ["disabled"] });
    main.addEventListener("focusin", remember);
    return () => {
      observer.disconnect();
      main.removeEventListener("focusin", remember);
    };
  }, []);
}
