import { join } from 'node:path';
import type { Config } from '@limpet/config';
import { Pace } from '@limpet/system';
import type { ControlServer } from '../base/control-server.ts';
import type { ClusterEvent } from '../base/events.ts';
import { OutputFile, OutputFollower } from '../run-directory/output.ts';
import { type PreviousProcessTable, ProcessTable } from '../run-directory/process-table.ts';
import type { RunDirectory } from '../run-directory/run-directory.ts';
import { VersionVariables } from '../settings/version-variables.ts';
import { DeathWatch } from './death-watch.ts';

/** What every process of the cluster is started with and tracked by. */
export class ProcessEnvironment {
  /** A reload mutates this object, so its values must not be cached. */
  readonly options: Config;
  readonly run: RunDirectory;
  /** The sockets folder. */
  readonly sockets: string;
  /** Null where the store has no session log. */
  readonly sessionLogPath: string | null;
  readonly control: ControlServer;
  readonly emit: (event: ClusterEvent) => void;
  readonly table: ProcessTable;
  readonly variables = new VersionVariables();
  readonly pace = new Pace();
  /** A program may read the status at any moment, and cannot wait for reports. */
  isStatusLive = false;
  /** The cluster stops because of Ctrl-C. */
  isInterrupted = false;
  readonly watch = new DeathWatch(this.pace);
  readonly outputs = new OutputFollower(this.pace);

  constructor(
    given: Pick<ProcessEnvironment, 'options' | 'run' | 'sockets' | 'sessionLogPath' | 'control' | 'emit'>,
    previous: PreviousProcessTable,
  ) {
    this.options = given.options;
    this.run = given.run;
    this.sockets = given.sockets;
    this.sessionLogPath = given.sessionLogPath;
    this.control = given.control;
    this.emit = given.emit;
    this.table = new ProcessTable(given.run.processes, this.warn, previous);
  }

  /** Reports a problem that does not stop the cluster. */
  readonly warn = (message: string): void => this.emit({ kind: 'warning', message });

  logOf(name: string): string {
    return join(this.run.logs, `${name}.log`);
  }

  /** Opens the output file of the process `name`, and passes on each new line. */
  openOutput(name: string, onLine: (line: string) => void): OutputFile {
    const file = new OutputFile(this.logOf(name), onLine, { writers: () => this.table.pidsOf(name) });
    this.outputs.add(file);
    return file;
  }

  /** Stops reading output and polling processes. */
  close(): void {
    this.outputs.close();
    this.watch.close();
  }
}
