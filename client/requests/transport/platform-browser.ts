/**
 * Replaces `platform.ts` in a bundle for browsers.
 * @module
 */
import type * as platform from "./platform.ts";

export const soon: typeof platform.soon = undefined;

/** A browser does not say why a request failed, so it may always have been sent (R24). */
export const ifUnconnected: typeof platform.ifUnconnected = () => undefined;

export const markRead: typeof platform.markRead = () => {};

export const schemeAdvice: typeof platform.schemeAdvice = () => undefined;

export const newControl: typeof platform.newControl = () => new AbortController();

/** Every signal in a browser comes from an `AbortController`. */
export const withAbortSignal: typeof platform.withAbortSignal = (init) => init as RequestInit;
