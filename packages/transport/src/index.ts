export { Certificates, stampOf, tlsVersionMin } from './certificates.ts';
export { clockZeroNow, clusterClock } from './cluster-clock.ts';
export { dial } from './dial.ts';
export { every } from './every.ts';
export { decodePayload, encodeFrame, encodePayload, FrameReader } from './frame.ts';
export type { Link, LinkHandlers } from './link.ts';
export { type Listener, listen } from './listen.ts';
export { isOutOfFiles, readOpenFilesMax } from './open-files.ts';
export { watchUse } from './process-use.ts';
export { processorsHere } from './processors.ts';
export { Prover, Verifier, whoOf } from './proof.ts';
export { readPieces } from './read-into.ts';
export {
  draftOf,
  headerBytes as sessionFileHeaderBytes,
  isSessionFileName,
  type ParsedHeader,
  parseHeader as parseSessionFileHeader,
  type SessionFileHeader,
  sessionFileName,
} from './session-file.ts';
export { readSessionFile } from './session-file-reader.ts';
export { type SavedEntry, writeSessionFile } from './session-file-writer.ts';
export { type ImportReport, importSavedSessions } from './session-log/import-saved.ts';
export type { LogFiles } from './session-log/log-files.ts';
export { type LogPlace, placeLogs, removeAbandonedLogs, retireLogs } from './session-log/log-place.ts';
export { isRetiredLog, type LogNews } from './session-log/log-set.ts';
export type { Note } from './session-log/notes.ts';
export type { IndexEntry } from './session-log/session-index.ts';
export { SessionLog, type SessionLogOptions } from './session-log/session-log.ts';
export { socketPath } from './socket-path.ts';
export { type Trust, trustOf } from './trust.ts';
export { writeLog } from './write-log.ts';
