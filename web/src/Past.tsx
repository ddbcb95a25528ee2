// The bar that states the time of an earlier map, and the gaps in its record.

import type { Live } from './live';
import { clock, show } from './text';

export function PastBar({ at, past, loading, error, onNow }: { at: number; past?: Live; loading: boolean; error?: string; onNow: () => void }) {
  const notes = past?.graph.notes ?? [];
  return (
    <div class="bar past" role="status">
      <span>
        The map of <strong>{clock(at)}</strong>
        {loading && ' is loading'}
        {past && !loading && ', as recorded: the states of that time, and the calls of the hour before it with their latest verdicts'}.
        {error && ` It cannot be read from the daemon's history, so the present is shown: ${error}`}
        {notes.length > 0 && ' The record is incomplete:'}
        {notes.length > 0 && <ul>{notes.map((n) => <li key={n}>{show(n)}</li>)}</ul>}
      </span>
      <button onClick={onNow}>Back to now</button>
    </div>
  );
}
