import type { Snapshot } from '@limpet/supervisor';
import { useState } from 'preact/hooks';
import { formatDuration } from '../style/format.ts';
import { ConfirmDialog, type DialogContext } from './confirm-dialog.tsx';
import { LogDialog } from './log-dialog.tsx';
import type { PendingAction } from './preview.ts';
import {
  nodesMax,
  previewAction,
  previewJob,
  previewPromote,
  previewRecall,
  previewRollingRestart,
  previewScale,
  previewUpstream,
  signInPreview,
} from './preview.ts';

const minuteMs = 60_000;
const drainChoicesMs = [0, 5, 30, 120, 1_440].map((minutes) => minutes * minuteMs);
const downChoicesMs = [0, 10_000, 30_000, 2 * minuteMs];

interface DelayChoiceProps {
  readonly label: string;
  readonly choicesMs: readonly number[];
  readonly ms: number;
  readonly choose: (ms: number) => void;
}

const DelayChoice = ({ label, choicesMs, ms, choose }: DelayChoiceProps) => (
  <label>
    {label}{' '}
    <select value={ms} onChange={({ currentTarget }) => choose(Number(currentTarget.value))}>
      {choicesMs.map((choice) => (
        <option key={choice} value={choice}>
          {choice === 0 ? 'now' : `in ${formatDuration(choice)}`}
        </option>
      ))}
    </select>
  </label>
);

export function ActionDialog({
  asked,
  snapshot,
  ...context
}: DialogContext & { asked: PendingAction; snapshot: Snapshot }) {
  const { status } = snapshot;
  const [present] = useState((status.versions[0] ?? status).nodes.length);
  const [nodes, setNodes] = useState(present);
  const [withinMs, setWithinMs] = useState(30 * minuteMs);
  const [downMs, setDownMs] = useState(0);
  switch (asked.kind) {
    case 'node':
      return (
        <ConfirmDialog {...context} preview={previewAction(asked.action, asked.node, snapshot, downMs)}>
          {asked.action === 'kill' && (
            <DelayChoice label="Start it again" choicesMs={downChoicesMs} ms={downMs} choose={setDownMs} />
          )}
        </ConfirmDialog>
      );
    case 'job':
      return <ConfirmDialog {...context} preview={previewJob(asked)} />;
    case 'recall':
      return <ConfirmDialog {...context} preview={previewRecall(asked, status)} />;
    case 'promote':
      return <ConfirmDialog {...context} preview={previewPromote(asked.version, status)} />;
    case 'rolling-restart':
      return <ConfirmDialog {...context} preview={previewRollingRestart(status)} />;
    case 'sign-in':
      return <ConfirmDialog {...context} preview={signInPreview} />;
    case 'logs':
      return <LogDialog node={asked.node} runDir={context.runDir} close={context.close} />;
    case 'upstream':
      return (
        <ConfirmDialog {...context} preview={previewUpstream(asked, withinMs, status)}>
          {asked.action === 'drain' && (
            <DelayChoice label="Deadline" choicesMs={drainChoicesMs} ms={withinMs} choose={setWithinMs} />
          )}
        </ConfirmDialog>
      );
    case 'scale':
      return (
        <ConfirmDialog {...context} preview={previewScale(nodes, snapshot)}>
          <label class="scale">
            <span class="unseen">Nodes</span>
            <input
              type="number"
              min={1}
              max={nodesMax}
              defaultValue={present}
              required
              onFocus={({ currentTarget }) => currentTarget.select()}
              onInput={({ currentTarget }) => setNodes(currentTarget.valueAsNumber)}
            />
          </label>
        </ConfirmDialog>
      );
  }
}
