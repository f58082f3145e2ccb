import { BackupError } from "./errors.ts";

/**
 * Immutable objects under names such as `a/b/c`. Every method throws a StoreError if the store fails; the
 * outcome of a failed `create` or `remove` is unknown.
 */
export interface Store {
  /** The directory or URL, for messages. */
  readonly location: string;
  /** @returns undefined if the object does not exist */
  read(name: string): Promise<Uint8Array | undefined>;
  /**
   * Creates an object atomically and durably.
   * @returns false, without a change, if the name is taken, possibly by an attempt of this very call whose
   * response was lost
   */
  create(name: string, bytes: Uint8Array): Promise<boolean>;
  /** The objects and folders directly in `folder` (`""` is the top), sorted. A folder may be empty. */
  list(folder: string): Promise<readonly string[]>;
  /** Does nothing if the object does not exist. */
  remove(name: string): Promise<void>;
}

export class StoreError extends BackupError {
  /** @param isTransient - false if a retry cannot succeed unless the operator acts, as for a denied access */
  constructor(message: string, isTransient: boolean) {
    super(isTransient ? "unavailable" : "failed", message);
  }
}
