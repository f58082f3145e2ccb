import { useRef, useState } from "preact/hooks";
import { bytes, type Entry, type Kvorum } from "#client";
import { type Action, isInDoubt, type Once, useAction } from "../../state/use-action.ts";

const doubtsKept = 8;

/** Null stands for an absent key. */
export type Version = Entry<Uint8Array> | null;

export interface Conflict {
  readonly current: Version;
  /** Whether an earlier save may have been applied before the other change. */
  readonly isInDoubt: boolean;
}

export interface Saving extends Omit<Action, "run"> {
  readonly conflict: Conflict | undefined;
  readonly save: (value: Uint8Array, contentType: string, expected: Version) => void;
}

/**
 * Saves a key by compare-and-swap, and keeps its expiry. A save whose response was lost is no conflict for
 * the next one: the server recognises an exact repeat, and another value continues from the saved one.
 */
export function useSave(kv: Kvorum, name: string, onSaved: () => void): Saving {
  const { isBusy, error, run } = useAction();
  const [conflict, setConflict] = useState<(Conflict & { readonly name: string }) | undefined>(undefined);
  /** The latest saves whose outcome is unknown. */
  const doubts = useRef<readonly string[]>([]);
  const textOf = (value: Uint8Array, contentType: string): string =>
    JSON.stringify([name, contentType, value.join()]);
  const save: Saving["save"] = (value, contentType, expected) => {
    const keys = kv.at("", { ...bytes, contentType });
    const text = textOf(value, contentType);
    const put = async (over: Version, once?: Once): Promise<boolean> => {
      const condition =
        over === null ? ({ ifAbsent: true } as const) : { ifRevision: over.revision, keepTtl: true };
      try {
        return (await keys.put(name, value, { ...condition, ...once })).ok;
      } catch (thrown) {
        if (isInDoubt(thrown)) doubts.current = [...doubts.current, text].slice(-doubtsKept);
        throw thrown;
      }
    };
    run(async (once) => {
      if (await put(expected, once)) return onSaved();
      let current = await keys.get(name);
      if (current !== null && doubts.current.includes(textOf(current.value, current.contentType))) {
        if (await put(current)) return onSaved();
        current = await keys.get(name);
      }
      setConflict({ name, current, isInDoubt: doubts.current.length > 0 });
    }, `${expected?.revision} ${text}`);
  };
  return { isBusy, error, conflict: conflict?.name === name ? conflict : undefined, save };
}
