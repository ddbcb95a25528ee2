// A chart of the allowed and denied connections of one call, with the changes that decided them.

import { gather, type Edge, type Flow, type RecordedChange, type RecordQuery, type Records } from './api';
import { useAnswer } from './live';
import { barsOf, belongsTo, countedOnce } from './series';
import { clock, show } from './text';

const barCount = 48;
const step = 7; // pixels from one bar to the next
const width = barCount * step;
const height = 72;
const top = 14; // for the numbers of changes
const longest = 24 * 3600_000; // milliseconds
const refresh = 15_000;
const maxChanges = 5;

/** load reads one page of rows. If there are more, the period begins with that page. */
async function load(e: Edge, until: number) {
  const start = Math.max(until - longest, Math.min(Date.parse(e.first), until - 1000));
  const query: RecordQuery = {
    kind: 'calls',
    since: new Date(start).toISOString(),
    until: new Date(until).toISOString(),
    service: e.clients.length > 0 ? e.client : e.server,
    protocol: e.protocol,
    port: e.port,
    newest: true,
  };
  const { value, missing } = await gather<Records>('records', query);
  const since = value.next ? Math.max(start, Date.parse(value.next)) : start;
  const rows = (value.calls ?? []).filter((f) => belongsTo(f, e));
  const gaps = (value.gaps ?? []).filter((g) => Date.parse(g.last) > since);
  return { since, until, missing, gaps, rows: countedOnce(rows), changes: changesOf(value, rows, since) };
}

/** changesOf returns the latest changes that rows name. Nodes record a change within seconds of each other. */
function changesOf(records: Records, rows: Flow[], since: number): RecordedChange[] {
  const named = (records.changes ?? []).filter((c) => Date.parse(c.time) >= since && rows.some((f) => f.node === c.node && f.changedAt === c.time));
  const same = (a: RecordedChange, b: RecordedChange) => a.node !== b.node && describe(a) === describe(b) && Date.parse(b.time) - Date.parse(a.time) < 10_000;
  return named.filter((c, i) => !named.slice(0, i).some((earlier) => same(earlier, c))).slice(-maxChanges);
}

function describe(c: RecordedChange): string {
  const edits = (c.edits ?? []).map((e) => `${e.kind} ${[e.namespace, e.name].filter(Boolean).join('/')} ${e.what ?? `→ ${e.after ?? 'none'}`}`);
  return (edits.slice(0, 2).join(', ') || c.cause) + (edits.length > 2 ? ` and ${edits.length - 2} more` : '');
}

export function CallChart({ edge, until }: { edge: Edge; until?: number }) {
  const { value, error } = useAnswer(() => load(edge, until ?? Date.now()), [until ?? Math.floor(Date.now() / refresh), edge.verdict]);
  if (!value) return error ? <p class="hint">No chart: {show(error)}</p> : null;

  const bars = barsOf(value.rows, value.since, value.until, barCount);
  const scale = (height - top) / Math.max(1, ...bars.map((b) => b.passed + b.denied));
  const size = (n: number) => (n > 0 ? Math.max(2, n * scale) : 0);
  const x = (time: string) => Math.max(0, (Date.parse(time) - value.since) / (value.until - value.since)) * width;
  const total = (kind: 'passed' | 'denied') => {
    const estimated = value.rows.some((f) => f.estimated && (f.verdict === 'deny') === (kind === 'denied'));
    return (estimated ? 'about ' : '') + Math.round(bars.reduce((n, b) => n + b[kind], 0)).toLocaleString('en');
  };
  return (
    <figure class="chart">
      <svg viewBox={`0 0 ${width} ${height}`} role="img" aria-label={`Connections over time: ${total('passed')} allowed, ${total('denied')} denied`}>
        {value.gaps.map((g, i) => <rect key={i} class="gap" x={x(g.time)} width={Math.max(1, x(g.last) - x(g.time))} y={top} height={height - top} />)}
        {bars.map((b, i) => {
          const passed = Math.max(size(b.passed), Number(b.open));
          return (
            <g key={i} transform={`translate(${i * step} ${height}) scale(1 -1)`}>
              {passed > 0 && <rect class="passed" width={step - 1} height={passed} />}
              {b.denied > 0 && <rect class="denied" x={0.5} y={passed} width={step - 2} height={size(b.denied)} />}
            </g>
          );
        })}
        {value.changes.map((c, i) => (
          <g key={i} class="marker" transform={`translate(${x(c.time)})`}>
            <path d={`M0 ${top - 2}V${height}`} />
            <text y={top - 5}>{i + 1}</text>
          </g>
        ))}
      </svg>
      <figcaption class="hint">
        <div class="axis"><span>{clock(value.since)}</span><span>{clock(value.until)}</span></div>
        <span class="state allow">■ {total('passed')} allowed</span> · <span class="state deny">□ {total('denied')} denied</span>
        {value.gaps.length > 0 && ' · gray: a gap in the record'}
        {value.missing.length > 0 && ` · no answer from ${show(value.missing.join(', '))}`}
        {value.changes.length > 0 && <ol>{value.changes.map((c, i) => <li key={i}>{clock(c.time)}: {show(describe(c) + (c.who ? `, by ${c.who}` : ''))}</li>)}</ol>}
      </figcaption>
    </figure>
  );
}
