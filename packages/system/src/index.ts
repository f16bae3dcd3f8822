export { clockZeroNow, clusterClock, machineMs } from './cluster-clock.ts';
export { openDescriptor } from './descriptor.ts';
export {
  closeHighDescriptor,
  listenFd,
  planDescriptors,
  redirectFd,
  restoreNonBlocking,
  type SocketHandle,
} from './descriptor-table.ts';
export { keepRequestBody } from './early-response.ts';
export { spareUnsentResponses } from './idle-connections.ts';
export { afterInput, InputTimeout } from './input-timeout.ts';
export { every, Pace, processPace, quietTurnMs } from './pace.ts';
export { platform } from './platform.ts';
export { accepts, findFreePort, tryConnect } from './ports.ts';
export {
  allPids,
  isDead,
  isGone,
  type ProcStat,
  parseProcStat,
  readProcLink,
  readProcList,
  readProcStat,
  readProcVariable,
} from './proc.ts';
export { bootId, isAlive, isStopped, isSupervised, sendSignal, startTimeOf, whilePaused } from './process-control.ts';
export { type EndOptions, type GroupUsage, groupMarkName, ProcessGroup } from './process-group.ts';
export { withOneScan } from './process-scan.ts';
export { watchQuietLag } from './quiet-lag.ts';
export { availableProcessors, isOutOfFiles, memoryLimitOf, readOpenFilesMax, watchUsage } from './resources.ts';
export { createMark, ShellCommand } from './shell-command.ts';
export { hasSleepLock, takeSleepLock } from './sleep-locks.ts';
export { parseTcpTable, readTcpSockets, type TcpSocket } from './tcp-table.ts';
export { lowerHelperPriority } from './thread-priority.ts';
export { describeUntrusted, findUntrusted } from './trusted-path.ts';
export { writeLog } from './write-log.ts';
