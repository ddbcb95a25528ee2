// Bars for conditions that affect the whole map: the emergency switch, and nodes that do not answer.

import type { Live } from './live';
import type { Actions } from './navigation';
import { ago, count, show, words } from './text';

const listed = 5;

export function ClusterBars({ live, actions }: { live: Live; actions: Actions }) {
  const { emergency } = live.status;
  const missing = (live.graph.missing ?? []).map((m) => show(m.node));
  return (
    <>
      {emergency && (
        <p class="bar emergency" role="alert">
          <span>
            <strong>The emergency switch is on</strong>
            {emergency.since && ` (set ${ago(emergency.since)} by ${show(emergency.who ?? '')})`}: mode learn overrides the declared modes
            {emergency.exceptions ? `, except for ${count(emergency.exceptions, 'service')} set since` : ''}.
          </span>
          <button onClick={() => actions.go({ at: 'lift' })}>Lift it…</button>
        </p>
      )}
      {missing.length > 0 && (
        <p class="bar incomplete" role="status">
          No answer from {missing.slice(0, listed).join(', ')}{missing.length > listed && ` and ${missing.length - listed} more`}. The map may lack
          calls of {missing.length === 1 ? `that ${words.node}` : `these ${words.node}s`}; see bulkhead status.
        </p>
      )}
    </>
  );
}
