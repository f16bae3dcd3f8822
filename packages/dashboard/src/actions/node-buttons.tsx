import type { NodeStatus, Status } from '@limpet/supervisor';
import { type ActionHandler, actionsOf } from './preview.ts';

export function NodeButtons({ node, status, operate }: { node: NodeStatus; status: Status; operate: ActionHandler }) {
  return (
    <span class="actions">
      {actionsOf(node, status).map((action) => (
        <ActionButton
          key={action}
          verb={action}
          target={node.id}
          click={() => operate({ kind: 'node', action, node: node.id })}
        />
      ))}
      <ActionButton verb="logs" target={node.id} click={() => operate({ kind: 'logs', node: node.id })} />
    </span>
  );
}

/** Only screen readers get the `target`; other users see it in the same row. */
export function ActionButton({ verb, target, click }: { verb: string; target: string; click: () => void }) {
  return (
    <button type="button" class={`action ${verb}`} onClick={click}>
      {verb}
      <span class="unseen"> {target}</span>
    </button>
  );
}
