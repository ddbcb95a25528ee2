// Alerts: one line each, and behind it what happened when, and what can be done about it.

import { useEffect, useState } from 'preact/hooks';
import { send, type Alert, type AlertChange, type AlertMarked } from './api';
import { Change } from './Change';
import { legacyChange } from './legacy';
import type { Live } from './live';
import { Act, Panel, Told } from './Panel';
import { QuarantineChange } from './Quarantine';
import type { Actions } from './navigation';
import { titleAmong } from './outcome';
import { ago, clock, count, namedAs, port, process, show } from './text';

const signs = { low: '○', medium: '△', high: '▲', critical: '◆' };

export const waits = (a: Alert) => !a.details?.acked && !(Date.parse(a.details?.muted ?? '') > Date.now());

/** keyOf tells alerts apart: all that one client did has one ID. */
const keyOf = (a: Alert) => [a.id, a.kind, a.server.service, a.first].join();

/** incidents are the alerts, newest first, with one for all that one client did: the worst, of equal ones the last; and what it did last. */
export function incidents(newestFirst: Alert[]): { worst: Alert; more: number; last: Alert }[] {
  const by = new Map<string, { worst: Alert; more: number; last: Alert }>();
  for (const a of newestFirst) {
    const is = by.get(a.id);
    if (!is) by.set(a.id, { worst: a, more: 0, last: a });
    else by.set(a.id, { ...is, worst: rank(a) > rank(is.worst) ? a : is.worst, more: is.more + 1 });
  }
  return [...by.values()];
}

/** outcome describes what happened to the connections of an edge, and when if only some of them passed. */
function outcome(e: { verdict: string; firstLetThrough?: string; lastLetThrough?: string }) {
  if (e.firstLetThrough && e.lastLetThrough) return `× blocked, but let through between ${clock(e.firstLetThrough)} and ${clock(e.lastLetThrough)}`;
  return e.verdict === 'deny' ? '× blocked' : 'let through';
}

const rank = (a: Alert) => Object.keys(signs).indexOf(a.severity);

/** AlertLines are alerts in a few words each, as `bulkhead alerts` lists them. */
export function AlertLines({ newestFirst, actions }: { newestFirst: Alert[]; actions: Actions }) {
  return (
    <>
      {incidents(newestFirst).map(({ worst: a, more, last }) => (
        <button key={a.id} class={'alert ' + a.severity} data-alert={a.id} title={show(a.reason)} onClick={() => actions.go({ at: 'alerts', id: a.id })}>
          <span class="severity"><span aria-hidden="true">{signs[a.severity]}</span> {a.severity}</span>
          <span>{show(titleAmong(a, last, newestFirst))}</span>
          <span class="hint">{a.kind}{more > 0 && ` and ${more} more`} · {count(a.count, 'time')} · last {ago(a.last)}{(last.kind !== a.kind || last.verdict !== a.verdict) && ` · ${ago(last.last)}: ${show(last.title ?? last.reason)}`}</span>
        </button>
      ))}
    </>
  );
}

export function AlertsPanel({ id, live, actions }: { id?: string; live: Live; actions: Actions }) {
  const [all, setAll] = useState(false);
  const known = live.alerts.toReversed();
  const same = known.filter((a) => id && (a.id === id || a.details?.clientID === id));
  if (same.length) return <Incident key={id} alerts={same} actions={actions} />;
  const warnings = [...(live.status.warnings ?? []), ...(live.status.policyErrors ?? [])];
  const list = known.filter((a) => all || waits(a));
  return (
    <Panel title="Alerts" kind="newest first" onClose={actions.close}>
      {id && <p>Alert {show(id)} is no longer retained.</p>}
      {!list.length && <p>No alerts.</p>}
      {warnings.length > 0 && (
        <article class="case">
          <h3>Daemon warnings</h3>
          {warnings.map((w) => <p key={w}>{show(w)}</p>)}
        </article>
      )}
      {[...changesBehind(list)].map(([change, { began, ids }]) => (
        <article class="case" key={change}>
          <p>{began} {show(change)}: {count(ids.size, 'client')}</p>
          <button onClick={() => actions.go({ at: 'history' })}>History…</button>
        </article>
      ))}
      <AlertLines newestFirst={list} actions={actions} />
      <label>
        <input type="checkbox" checked={all} onChange={(e) => setAll(e.currentTarget.checked)} /> include acknowledged and muted alerts
      </label>
    </Panel>
  );
}

/** changesBehind are the changes of policy that cut connections off, or have them reported, and still do, with the IDs
 * of their alerts. How to undo one differs by node, and History knows. */
function changesBehind(alerts: Alert[]): Map<string, { began: string; ids: Set<string> }> {
  const out = new Map<string, { began: string; ids: Set<string> }>();
  for (const a of alerts)
    for (const e of a.details?.edges ?? []) {
      if (!e.until || e.passed) continue;
      const change = e.change ?? legacyChange(e.until);
      const is = out.get(change) ?? { began: '', ids: new Set() };
      if (e.verdict === 'deny') is.began = 'Cut off by';
      is.began ||= 'Let through, and reported since';
      out.set(change, { ...is, ids: is.ids.add(a.id) });
    }
  return out;
}

/** Incident shows all alerts with one ID, as `bulkhead alerts show` does; what is done is done to all of them. */
function Incident({ alerts, actions }: { alerts: Alert[]; actions: Actions }) {
  const a = alerts[0]!;
  const [change, setChange] = useState<{ plan: AlertChange; allow: boolean; servers?: string[] }>();
  const [error, setError] = useState<string>();
  const ask = (allow: boolean) => {
    // The change covers the calls that are shown now, and none that join the alert later.
    const servers = edges.length && alerts.every((o) => o.kind === 'denied' || o.kind === 'new-edge') ? edges.map((e) => `${e.server}:${port(e)}`) : undefined;
    return send<AlertChange>('alerts/change', { id: a.id, allow, servers }).then(
      (plan) => (setChange({ plan, allow, servers }), setError(undefined)),
      (e: Error) => (setChange(undefined), setError(e.message)),
    );
  };
  const mark = (m: object) => send('alerts/mark', { id: a.id, ...m }).then(actions.refresh, (e: Error) => setError(e.message));
  const [releases, setReleases] = useState<string[]>();
  const acknowledge = () =>
    send<AlertMarked>('alerts/mark', { id: a.id, preview: true })
      .then((r) => r.releases?.map((w) => w.name), () => undefined) // an older daemon has no preview
      .then((names) => (names ? setReleases(names) : mark({ ack: true })));
  const edges = alerts.flatMap((o) => o.details?.edges ?? []).sort((x, y) => Date.parse(x.first) - Date.parse(y.first));
  const decidable = !edges.length || edges.some((e) => !e.quarantined); // no rule allows what a quarantine blocks
  useEffect(() => edges[0] && actions.select(a.client.service, edges[0].server), [a.id]);
  return (
    <Panel title={`Alert ${a.id}`} kind={alerts.map((o) => `${signs[o.severity]} ${o.severity} · ${o.kind}`).join(', ')} onClose={actions.close}>
      {alerts.map((o) => <Cause key={keyOf(o)} alert={o} />)}
      <div class="buttons">
        {decidable && <button onClick={() => ask(true)}>Allow…</button>}
        {decidable && <button onClick={() => ask(false)}>Deny…</button>}
        <Act onClick={acknowledge}>Acknowledge</Act>
        <Act onClick={() => mark({ mute: new Date(Date.now() + 8 * 3600_000) })}>Mute for 8 h</Act>
      </div>
      {releases && (
        <>
          <p>This ends the quarantine of {releases.map(show).join(', ')}.</p>
          <div class="buttons">
            <Act class="primary" onClick={() => (setReleases(undefined), mark({ ack: true }))}>Acknowledge and release</Act>
            <button onClick={() => setReleases(undefined)}>Cancel</button>
          </div>
        </>
      )}
      {decidable && a.client.workload && <QuarantineChange request={{ alert: a.id }} actions={actions} />}
      <Told error={error} />
      {change && (
        <Rules
          plan={change.plan}
          word={change.allow ? 'Allow' : 'Deny'}
          id={a.id}
          actions={actions}
          onDone={() => {
            setChange(undefined);
            // An older daemon takes the decision only as a mark.
            if (!change.plan.decisions && !change.plan.obstacles) void mark({ ack: true, learn: change.allow, servers: change.servers });
          }}
        />
      )}
      <h2>Timeline</h2>
      <ol class="timeline">
        {edges.map((e) => (
          <li key={e.server + port(e) + e.first}>
            <time dateTime={e.first}>{clock(e.first)}</time> {namedAs(e.name, e.server)} {port(e)}: {outcome(e)},{' '}
            {count(e.count, 'time')}, last {ago(e.last)}
          </li>
        ))}
        {!edges.length && <li><time dateTime={a.first}>{clock(a.first)}</time> {count(a.count, 'time')}, last {ago(a.last)}</li>}
      </ol>
      <button onClick={() => actions.go({ at: 'alerts' })}>All alerts</button>
    </Panel>
  );
}

/** Cause is what one alert says: who, what, why and what to do. */
function Cause({ alert: a }: { alert: Alert }) {
  return (
    <section>
      <p>{show(a.reason)}</p>
      {a.advice && <p class="hint">{show(a.advice)}</p>}
      {a.details?.responses?.map((r) => <p class="hint" key={r.time + r.text}>{clock(r.time)} {show(r.text)}</p>)}
      {a.technique && <p class="hint">Possible MITRE ATT&CK technique: {a.technique}</p>}
      {!waits(a) && <p class="hint">{a.details?.acked ? `acknowledged ${ago(a.details.acked)}` : `muted until ${clock(a.details!.muted!)}`}</p>}
      {a.details?.workloads && <p class="hint">By {a.details.workloads.map(show).join(', ')}</p>}
      {a.client.process && <p class="hint">Process: {process(a.client.process)}</p>}
    </section>
  );
}

interface RulesProps {
  plan: AlertChange;
  word: string;
  id: string;
  actions: Actions;
  onDone: () => void;
}

/** Rules shows what goes to which policy; the same as `bulkhead allow` and `deny`. */
function Rules({ plan, word, id, actions, onDone }: RulesProps) {
  const files = plan.files ?? [];
  const elsewhere = plan.rules.filter((r) => r.direction && !files.some((f) => f.name === `${r.kind?.toLowerCase()}-${r.namespace ?? ''}-${r.name}.yaml`));

  // One request carries the edits and the decisions, so that one undo reverts both. An older daemon has only whole files.
  const request = { ...(plan.edits ? { edits: plan.edits } : { files }), decisions: plan.decisions, message: `alert ${id}` };
  const decidesOnly = !files.length && (plan.decisions ? !elsewhere.length : (plan.learn ?? []).length > 0);
  const [error, setError] = useState<string>();
  const decide = () => (plan.decisions ? send('policies', request).then(actions.refresh) : Promise.resolve()).then(onDone, (e: Error) => setError(e.message));
  return (
    <section class="rules">
      {plan.rules.map((r) => (
        <div key={r.name + r.direction}>
          <p>{r.direction ? `To ${r.direction} of ${r.kind} ${show(r.name)}:` : `A new ${r.kind} ${show(r.name)}:`}</p>
          <pre tabIndex={0}>{r.yaml}</pre>
        </div>
      ))}
      {plan.learn?.map((l) => <p key={l}>Add to the baseline: {show(l)}</p>)}
      {plan.notes?.map((n) => <p class="hint" key={n}>{show(n)}</p>)}
      {elsewhere.map((r) => <p key={r.name + r.direction}>{r.kind} {show(r.name)} is kept in a file{r.source && ` (${show(r.source)})`}: add these lines there.</p>)}
      {files.length > 0 && <Change request={request} does={word} confirms={false} actions={actions} onDone={onDone} />}
      {decidesOnly && <Act class="primary" onClick={decide}>{word}</Act>}
      <Told error={error} />
    </section>
  );
}
