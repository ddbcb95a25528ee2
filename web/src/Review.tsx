// What was seen while learning and waits for somebody to say whether it becomes policy.

import { useState } from 'preact/hooks';
import { get, send, type HeldEdge, type Review } from './api';
import type { Live } from './live';
import { useAnswer } from './live';
import { DeniedLookups } from './Lookups';
import { Act, Panel, Told } from './Panel';
import type { Actions } from './navigation';
import { ago, count, named, port, show } from './text';

export function ReviewPanel({ live, actions }: { live: Live; actions: Actions }) {
  const { value, error } = useAnswer(() => get<Review>('review'), [live.at]);
  const waits = [...(value?.held ?? []), ...(value?.alerted ?? [])].filter((e) => !e.decided);
  const decided = value?.held.filter((e) => e.decided) ?? [];
  return (
    <Panel title="Review" kind="held, or found in mode alert" onClose={actions.close}>
      <p class="hint">These calls look like an attack, or policy denies them. Generated policies leave them out until you allow them here. A decision changes no active policy.</p>
      <Told error={error} />
      {value && !waits.length && !value.lookups?.length && <p>No calls need review.</p>}
      {waits.map((e) => <Held key={e.client + e.server + port(e)} edge={e} actions={actions} />)}
      <DeniedLookups list={value?.lookups ?? []} />
      {decided.length > 0 && <h2>Decided</h2>}
      {decided.map((e) => <Held key={e.client + e.server + port(e)} edge={e} actions={actions} />)}
    </Panel>
  );
}

function Held({ edge: e, actions }: { edge: HeldEdge; actions: Actions }) {
  const [error, setError] = useState<string>();
  const decide = (decision: 'accept' | 'refuse') =>
    send('review', { decision, client: e.client, server: e.server, protocol: e.protocol, port: e.port }).then(actions.refresh, (x: Error) => setError(x.message));
  return (
    <article class={'case ' + e.state}>
      <h3>
        <button class="link" onClick={() => actions.go({ at: 'edge', client: e.client, server: e.server })}>
          {named(e.client)} → {named(e.server)} {port(e)}
        </button>
      </h3>
      <p>{show(e.reason)}</p>
      <p class="hint">
        {count(e.count, 'connection')}, first {ago(e.first)}{e.clients[0] ? `, by ${show(e.clients[0])}` : ''}
        {e.decided && `; ${e.state === 'accepted' ? 'allowed' : 'denied'} in review${e.by ? ' by ' + show(e.by) : ''}`}
      </p>
      <div class="buttons">
        {e.state !== 'accepted' && <Act onClick={() => decide('accept')}>Allow</Act>}
        {e.state !== 'refused' && <Act onClick={() => decide('refuse')}>Deny</Act>}
      </div>
      <Told error={error} />
    </article>
  );
}
