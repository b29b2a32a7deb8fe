/** A typed client for the HTTP API. It only requires `fetch`, plus `WebSocket` for work notifications. */

export type { ListedFile, StoredFile } from "../api/files.ts";
export type { Finding, FindingCode } from "../api/findings/finding.ts";
export type { FinishedMessage } from "../api/finished-message.ts";
export { parseExactJson } from "../api/json-file.ts";
export type { OperationBatchItem, OperationBatchResult, OperationsSubmitted } from "../api/operations.ts";
export { ExactNumber, writeExactJson } from "../util/exact-numbers.ts";
export type { ContractArgument } from "./calldata.ts";
export type {
  CallOptions,
  CircuitCalls,
  Client,
  ClientOptions,
  ClusterCalls,
  CommittedOperation,
  CommittedOptions,
  EventCalls,
  EventPage,
  EventsOptions,
  Operation,
  OperationCalls,
  OperationFilter,
  OperationGap,
  OperationPage,
  ReadOptions,
  StreamedEvent,
  SystemEvent,
  TaskCalls,
  TaskFilter,
  TokenCalls,
  WorkerCalls,
  WorkerFilter,
  WriteOptions,
} from "./client.ts";
export { createClient } from "./create.ts";
export { ClientError } from "./errors.ts";
export type { FileCalls, FileProgress, FileSource, TransferOptions, UploadOptions } from "./files.ts";
export type { WorkHints } from "./hints.ts";
export type { Lease } from "./leases.ts";
export type { BatchTask, FflonkProof, Groth16Proof, PlonkProof, TaskRequest } from "./task-types.ts";
export type { EndedTask } from "./task-waits.ts";
