import { useEffect, useRef, useState } from "preact/hooks";
import type { Api } from "../api/api.ts";
import { noPages, type Progress, runPages, type Tally, type UndoRequest } from "../logic/undo.ts";
import { useUnsaved } from "./unsaved.ts";

export type UndoJob = UndoRequest &
  Progress & {
    /** The link of the view in which the user has selected the changes. */
    readonly href: string;
    readonly isStopping?: true;
  };

export interface Undoing {
  readonly job: UndoJob | undefined;
  /** Replaces the job. */
  readonly start: (request: UndoRequest, href: string) => void;
  /** Continues a job that has stopped or failed. */
  readonly resume: () => void;
  /** Stops after the page in flight. */
  readonly stop: () => void;
  /** Stops the job and forgets it. */
  readonly discard: () => void;
}

/** Runs one undo or preview at a time, until the component is removed. */
export function useUndo(api: Api): Undoing {
  const [job, setJob] = useState<UndoJob | undefined>(undefined);
  const current = useRef<AbortController | undefined>(undefined);
  const stop = (): void => current.current?.abort();
  const follow = ({ selection, run }: UndoRequest, href: string, from: Tally): void => {
    stop();
    const own = new AbortController();
    current.current = own;
    void runPages(
      from,
      (cursor) => api.undo(selection, cursor, run?.action),
      own.signal,
      (progress) => {
        if (current.current === own) setJob({ selection, href, ...(run && { run }), ...progress });
      },
    );
  };
  useEffect(() => stop, []);
  const isIncomplete = job?.run !== undefined && job.state !== "done";
  useUnsaved(isIncomplete ? "An undo is incomplete. Leave it half done?" : undefined, "any route");
  return {
    job,
    start: (request, href) => follow(request, href, noPages),
    resume: () => job && follow(job, job.href, job.tally),
    stop: () => {
      stop();
      setJob((old) => (old?.state === "running" ? { ...old, isStopping: true } : old));
    },
    discard: () => {
      stop();
      current.current = undefined;
      setJob(undefined);
    },
  };
}
