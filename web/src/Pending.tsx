// A change that undoes itself unless somebody says that everything still works, and what became of it.

import { useEffect, useState } from 'preact/hooks';
import { get, send, type Generation, type Pending } from './api';
import { useAnswer } from './live';
import { Act, Told } from './Panel';
import type { Actions } from './navigation';
import { show } from './text';

export function PendingBar({ pending, at, actions }: { pending?: Pending; at: number; actions: Actions }) {
  const [last, setLast] = useState<number>();
  useEffect(() => {
    if (pending) setLast(pending.generation);
  }, [pending?.generation]);
  if (pending) return <Waits key={pending.generation} pending={pending} at={at} actions={actions} onDone={() => setLast(undefined)} />;
  return last === undefined ? null : <Settled generation={last} onClose={() => setLast(undefined)} />;
}

function Waits({ pending: p, at, actions, onDone }: { pending: Pending; at: number; actions: Actions; onDone: () => void }) {
  const [now, setNow] = useState(Date.now());
  const [error, setError] = useState<string>();
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 250);
    return () => clearInterval(timer);
  }, []);
  const left = Math.max(0, Math.ceil(p.seconds - (now - at) / 1000));
  useEffect(() => {
    if (left === 0) actions.refresh();
  }, [left]);
  const say = (done: Promise<unknown>) => done.then(onDone, (e: Error) => setError(e.message)).then(actions.refresh);
  return (
    <div class="bar pending" role="status">
      <span>
        Generation {p.generation} by {show(p.who)} is active. Does everything still work? It will be rolled back in <strong>{left} s</strong>.
      </span>
      <Act class="primary" onClick={() => say(send('confirm', { generation: p.generation }))}>Keep it</Act>
      <Act onClick={() => say(send('policies', { do: 'rollback', pending: p.generation }))}>Undo now</Act>
      <Told error={error} />
    </div>
  );
}

/** Settled tells who looked away, or was too late, whether the change holds. */
function Settled({ generation, onClose }: { generation: number; onClose: () => void }) {
  const { value } = useAnswer(() => get<Generation[]>(`history?generation=${generation}`), [generation]);
  if (!value?.length) return null;
  return (
    <div class="bar settled" role="status">
      <span>Generation {generation} {value[0].state === 'confirmed' ? 'was confirmed' : 'was rolled back'}.</span>
      <button onClick={onClose}>Close</button>
    </div>
  );
}
