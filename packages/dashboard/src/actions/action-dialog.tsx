import type { Snapshot } from '@limpet/supervisor';
import { useState } from 'preact/hooks';
import { ConfirmDialog } from './confirm-dialog.tsx';
import { type NodeAction, previewAction, previewScale } from './preview.ts';

/** An action that the user has not confirmed yet. */
export type PendingAction = { readonly action: NodeAction; readonly node: string } | { readonly action: 'scale' };

interface ActionDialogProps {
  readonly snapshot: Snapshot;
  readonly sent: (refusal?: string) => void;
  readonly close: () => void;
}

const nodesMax = 256;

export function ActionDialog({ asked, snapshot, sent, close }: ActionDialogProps & { asked: PendingAction }) {
  if (asked.action === 'scale') return <ScaleDialog snapshot={snapshot} sent={sent} close={close} />;
  const { action, node } = asked;
  return (
    <ConfirmDialog
      consequences={previewAction(action, node, snapshot)}
      button={`${action[0]?.toUpperCase()}${action.slice(1)} ${node}`}
      isGrave={action === 'kill'}
      request={{ path: `/api/nodes/${node}/${action}`, body: {} }}
      runDir={snapshot.status.runDir}
      sent={sent}
      close={close}
    />
  );
}

function ScaleDialog({ snapshot, sent, close }: ActionDialogProps) {
  const [nodes, setNodes] = useState(snapshot.status.nodes.length);
  return (
    <ConfirmDialog
      consequences={previewScale(nodes, snapshot)}
      button={`Run ${nodes} node${nodes === 1 ? '' : 's'}`}
      isGrave={false}
      request={{ path: '/api/scale', body: { nodes } }}
      runDir={snapshot.status.runDir}
      sent={sent}
      close={close}
    >
      <label class="scale">
        <span class="unseen">Nodes</span>
        <input
          type="number"
          min={1}
          max={nodesMax}
          value={nodes}
          required
          onInput={({ currentTarget }) => setNodes(Math.max(1, Math.min(nodesMax, currentTarget.valueAsNumber || 1)))}
        />
      </label>
    </ConfirmDialog>
  );
}
