export type { Filter, FindOptions, FoundObject, Sizes } from "./catalog.js";
export { type Change, Changes } from "./changes.js";
export { Client, type DownloadOptions, type ReceiptOptions, type UploadOptions } from "./client.js";
export type {
  CommitOptions,
  CommitResult,
  CompleteOperation,
  Conditions,
  Operation,
  OperationResult,
  PutOperation,
  RenameOptions,
  StageOptions,
} from "./commits.js";
export { chunks } from "./cutting.js";
export { CairnError, TransferError } from "./error.js";
export { type Job, Jobs, type Submission } from "./jobs.js";
export type { Progress } from "./progress.js";
export { type VerifyOptions, verify } from "./receipts.js";
export type { Credentials } from "./sign.js";
export type { Source } from "./source.js";
export type { Settings } from "./store.js";
