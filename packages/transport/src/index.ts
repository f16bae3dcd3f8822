export { Certificates, stampOf, tlsVersionMin } from './certificates.ts';
export { clockZeroNow, clusterClock } from './cluster-clock.ts';
export { dial } from './dial.ts';
export { every } from './every.ts';
export { decodePayload, encodeFrame, encodePayload, FrameReader } from './frame.ts';
export type { Link, LinkHandlers } from './link.ts';
export { type LinkListener, listen } from './listen.ts';
export { isOutOfFiles, readOpenFilesMax } from './open-files.ts';
export { watchUsage } from './process-use.ts';
export { availableProcessors } from './processors.ts';
export { Prover, peerNameOf, Verifier } from './proof.ts';
export { readPieces } from './read-into.ts';
export {
  headerBytes as sessionFileHeaderBytes,
  isSessionFileName,
  type ParsedHeader,
  parseHeader as parseSessionFileHeader,
} from './session-file.ts';
export type { CopyReport, SessionFilter } from './session-log/compacted-log.ts';
export { bytesOfLogs, copyLogs } from './session-log/copy-logs.ts';
export { importSavedSessions } from './session-log/import-saved.ts';
export type { LogFiles } from './session-log/log-files.ts';
export { isRetiredLog, type ReceivedNote } from './session-log/log-set.ts';
export type { Note } from './session-log/notes.ts';
export { logFormat } from './session-log/segment.ts';
export type { IndexEntry } from './session-log/session-index.ts';
export { SessionLog, type SessionLogOptions } from './session-log/session-log.ts';
export { socketPath } from './socket-path.ts';
export { type TlsTrust, trustOf } from './trust.ts';
export { writeLog } from './write-log.ts';
