/** A file without a name, which does not outlast the process. */
export interface TemporaryFile {
  append(text: string): Promise<void>;
  /** All content, from the start. */
  chunks(): AsyncIterable<Uint8Array>;
  close(): Promise<void>;
}

/** The injected temporary files, which hold what a restore cannot keep in memory. */
export interface TemporaryFiles {
  /** The directory, for messages. */
  readonly location: string;
  open(): Promise<TemporaryFile>;
}

/** The injected files of a single backup. A failure is the error of the operating system. */
export interface Files {
  /** @returns undefined if nothing can be found at the path */
  kindOf(path: string): Promise<"file" | "folder" | undefined>;
  list(folder: string): Promise<readonly { readonly name: string; readonly isFolder: boolean }[]>;
  read(path: string): AsyncIterable<Uint8Array>;
  /** Creates or replaces a file, and syncs it. */
  write(path: string, pieces: AsyncIterable<string | Uint8Array> | Iterable<string>): Promise<void>;
  /** Renames a file within its folder, and syncs the folder. */
  rename(from: string, to: string): Promise<void>;
  /** Removes a file, or a folder with its content. It does nothing if there is neither. */
  remove(path: string): Promise<void>;
  /** Creates the folder and its parents for the owner alone, unless they exist, and syncs their names. */
  createFolder(path: string): Promise<void>;
  /** @returns the path of a new, empty folder */
  createTemporaryFolder(): Promise<string>;
}
