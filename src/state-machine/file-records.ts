/** Records and commands of files. The bytes are in a store outside the log (`src/files`). Times are those of log entries. */
import type { ParentResult } from "./graph-records.ts";
import type { Owned } from "./owners.ts";

/** The router breaks off the upload of a part after this time. */
export const PART_MS_MAX = 15 * 60_000;
/** A record has a tag for each part, so larger files have larger parts. */
export const PARTS_MAX = 2_000;

export interface FileContent {
  readonly sha256: string;
  readonly bytes: number;
}

export interface StoredReference extends FileContent {
  readonly file_id: string;
}

/** A file in the cluster's store, or one that provers download from elsewhere. */
export type FileReference = (StoredReference | (FileContent & { readonly url: string })) & {
  /** The file name extension for the prover. The state machine only stores it and hands it out. */
  readonly extension?: string | undefined;
};

export type NamedFiles = Readonly<Record<string, FileReference>>;
export type LeaseFiles = Readonly<Record<string, FileReference | ParentResult>>;

/** The state of SHA-256 after the first `bytes` of a file. */
export interface CheckProgress {
  readonly bytes: number;
  readonly words: readonly number[];
}

export type CheckResult = CheckProgress | "matches" | "differs";

/** A file in the cluster's store. Its `owner` is the token that uploaded it. */
export interface FileRecord extends StoredReference, Owned {
  readonly v: 1;
  /** The record of a deleted file stays until the store certainly has no object of it. */
  readonly state: "uploading" | "complete" | "deleted";
  readonly part_bytes: number;
  /** For each part, the tag in the key of its object; "" while it is missing. */
  readonly parts: readonly string[];
  /** Rises with every change of `parts` or `checked`. A check counts only for the revision that it has read. */
  readonly revision: number;
  readonly checked?: CheckProgress;
  /** A hold keeps a file that no task or circuit names yet. Each announcement adds one, and all holds end at `due`. */
  readonly holds: number;
  /**
   * The references to the file, counted by the owner of the referring tasks. The same bytes can be the result of tasks of
   * several owners.
   */
  readonly references: readonly (readonly [referrer: string, count: number])[];
  /** When its holds end or, once it is deleted, when the leader removes its objects. */
  readonly due: number;
  /** From this time on, no upload of a part can begin. */
  readonly closed_at?: number;
  /** The newest of the tasks that refer to it, so that a refusal can name them. Older rules noted none. */
  readonly tasks?: readonly (readonly [task_id: string, referrer: string])[];
  /** The tasks that refer to it, counted by circuit. Of those from before rules 11, only the ones in `tasks` are counted. */
  readonly task_circuits?: readonly (readonly [circuit: string, count: number])[];
  /** No task with a lower `sequence` is in `task_circuits`; absent: all tasks are. */
  readonly counted_from?: number;
  /** The file is being uploaded, and counts only against the quota of its owner. */
  readonly unfinished?: true;
  /** The file is deleted, but the store has failed to remove its objects. */
  readonly undeleted?: true;
}

export const NAMED_TASKS_MAX = 10;

/** A file in a list. Tasks of other tokens count only for operators. */
export interface FileView extends StoredReference, Owned {
  readonly complete: boolean;
  readonly uploaded_bytes: number;
  readonly holds: number;
  readonly kept_until?: number;
  readonly task_count: number;
  readonly tasks: readonly string[];
  readonly circuits: readonly string[];
}

/** An entry of an index of files. */
export interface FilePointer {
  readonly v: 1;
  readonly file_id: string;
}

export interface FileAmount {
  readonly files: number;
  readonly bytes: number;
}

/** The total of all files that are not deleted. */
export interface FileUsage extends FileAmount {
  /** The part of it that is still being uploaded, by token. */
  readonly unfinished?: readonly (FileAmount & { readonly owner: string })[];
  /** The number of files that are marked `undeleted`. `error` is the store's last error for them. */
  readonly undeleted?: number;
  readonly error?: string;
}

export type FileCommandBody =
  /** Adds a hold on the caller's file with this content. A new file gets the id `file_id`. */
  | {
      readonly type: "open-file";
      readonly file: StoredReference & Pick<FileRecord, "part_bytes">;
      readonly hold_ms: number;
      readonly limits: FileAmount;
      /** A file with this content whose bytes the store has lost. */
      readonly instead_of?: string;
    }
  /** Records that the store has the object of a part, under this tag. */
  | { readonly type: "put-file-part"; readonly file_id: string; readonly part: number; readonly tag: string }
  | {
      readonly type: "check-file";
      readonly file_id: string;
      readonly revision: number;
      readonly result: CheckResult;
    }
  | { readonly type: "delete-file"; readonly file_id: string }
  /** Ends one hold. After the last one, a file that nothing refers to stays for `keep_ms`. */
  | { readonly type: "release-file"; readonly file_id: string; readonly keep_ms: number }
  /** Proposed by the leader for files that were due at `began`. `emptied`: it has deleted all objects of the file since. */
  | {
      readonly type: "sweep-files";
      readonly began: number;
      readonly files: readonly {
        readonly file_id: string;
        readonly emptied: boolean;
        readonly failed?: true;
      }[];
      /** The store's last error for the files that have `failed`. */
      readonly error?: string;
    };

export interface FileOutcome {
  readonly type: "file";
  readonly file_id: string;
  readonly state: FileRecord["state"];
  /** `check-file` sets this if it ignored the result, because the file has changed since it was read. */
  readonly outdated?: true;
  /** `put-file-part` returns the tag that the part had before. */
  readonly replaced?: string;
}

export function partLength(
  { bytes, part_bytes }: Pick<FileRecord, "bytes" | "part_bytes">,
  part: number,
): number {
  return Math.min(part_bytes, bytes - part * part_bytes);
}

/** Returns the ids of the files that are in the cluster's store, each once. */
export function storedIds(files: Readonly<Record<string, object>> = {}): readonly string[] {
  return [
    ...new Set(Object.values(files).flatMap((file) => ("file_id" in file ? String(file.file_id) : []))),
  ];
}
