import type { NodeStatus } from '@limpet/supervisor';
import type { NodeAction } from './preview.ts';

export type ActionHandler = (action: NodeAction, node: string) => void;

export function NodeButtons({ node, operate }: { node: NodeStatus; operate: ActionHandler }) {
  const runs = node.health !== 'dead';
  const actions: readonly NodeAction[] =
    node.mode === 'drain'
      ? ['undrain']
      : [...(runs ? (['kill', node.paused ? 'resume' : 'pause'] as const) : []), 'restart', 'drain'];
  return (
    <span class="deeds">
      {actions.map((action) => (
        <button key={action} type="button" class={`deed ${action}`} onClick={() => operate(action, node.id)}>
          {action}
          <span class="unseen"> {node.id}</span>
        </button>
      ))}
    </span>
  );
}
