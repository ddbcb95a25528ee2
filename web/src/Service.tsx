// One service: its mode, how far learning has come, who calls it and whom it calls, its policy.

import { useState } from 'preact/hooks';
import { get, type Edge, type GraphNode, type Learning, type Mode, type Policy, type Workload } from './api';
import { Change } from './Change';
import { download } from './download';
import { Exposure } from './Exposure';
import type { Live } from './live';
import { useAnswer } from './live';
import { ServiceLookups } from './Lookups';
import { marks } from './Map';
import { hostOf, sameCard, stateOf } from './model';
import { ModeButtons, modes } from './Modes';
import { Panel, Told } from './Panel';
import { generated } from './Proposal';
import { ServiceQuarantine } from './Quarantine';
import { AlertLines, waits } from './Alerts';
import { ServiceState } from './State';
import type { Actions } from './navigation';
import { ago, count, named, namedAs, port, short, show, words } from './text';

interface Props {
  node: GraphNode;
  live: Live;
  actions: Actions;
  focus?: string;
  onFocus: (service: string | undefined) => void;
}

export function ServicePanel({ node, live, actions, focus, onFocus }: Props) {
  const name = node.name;
  const [next, setNext] = useState<Mode>();
  const edges = live.graph.edges;
  const filtered = node.kind === 'service' && !node.hostNetwork;
  const host = hostOf(node);
  const hosted = live.graph.nodes.filter((n) => n.hostNetwork && host !== undefined && n.nodes?.includes(host));
  const hosts = node.hostNetwork ? live.graph.nodes.filter((n) => node.nodes?.includes(hostOf(n) ?? '')) : [];
  const ends = new Set([...sameCard(live.graph, node), ...hosts.map((n) => n.name)]);
  const alerts = live.alerts.toReversed().filter((a) => waits(a) && (a.client.service === name || a.details?.edges?.some((e) => e.server === name)));
  return (
    <Panel title={named(name)} kind={host !== undefined || node.kind === 'node' ? words.node : node.kind} onClose={actions.close}>
      <button aria-pressed={focus === name} onClick={() => onFocus(focus === name ? undefined : name)}>Show only its neighbours</button>
      {node.hostNetwork && (
        <p class="hint">It uses the network of its {words.node}s, so no policy or mode applies to it. The calls below are those of its {words.node}s, and may belong to other programs there.</p>
      )}
      {hosted.length > 0 && <p class="hint">These calls include those of its host-network {words.pod}s: {hosted.map((n) => named(n.name)).join(', ')}.</p>}
      {node.kind === 'node' && <p class="hint">The {words.node} of the {words.workload} at the other end: its health checks, and {words.pod}s on its network.</p>}
      {filtered && (
        <>
          <p><ServiceState node={node} explained /></p>
          <ModeButtons mode={next ?? node.mode} onPick={(m) => setNext(m === node.mode ? undefined : m)} />
          <p class="hint">{modes.find((m) => m.mode === (next ?? node.mode))?.does}</p>
          {next && next !== node.mode && (
            <Change
              key={next}
              request={{ mode: next, services: [name] }}
              does={`Set ${next}`}
              confirms={next === 'enforce'}
              actions={actions}
              onDone={() => setNext(undefined)}
            />
          )}
          <Readiness name={name} at={live.at} />
        </>
      )}
      {alerts.length > 0 && (
        <section>
          <h2>Alerts</h2>
          <AlertLines newestFirst={alerts} actions={actions} />
        </section>
      )}
      {filtered && live.until === undefined && <ServiceQuarantine key={name} name={name} version={`${node.quarantined} ${node.protection?.status}`} actions={actions} />}
      <Neighbours of={name} title="Called by" edges={edges.filter((e) => ends.has(e.server))} end="client" actions={actions} />
      <Neighbours of={name} title="Calls" edges={edges.filter((e) => ends.has(e.client))} end="server" actions={actions} />
      {filtered && live.until !== undefined && <p class="hint">The following shows the present.</p>}
      {filtered && <ServiceLookups node={node} at={live.at} />}
      {filtered && <Policies name={name} generation={live.status.generation} actions={actions} />}
      {filtered && <Exposure name={name} version={`${live.status.generation} ${live.status.policies} ${node.mode}`} />}
      {node.kind === 'service' && <Workloads name={name} count={node.workloads} />}
    </Panel>
  );
}

function Readiness({ name, at }: { name: string; at: number }) {
  const { value, error } = useAnswer(() => get<Learning>('learning'), [Math.floor(at / 5000)]);
  const l = value?.services.find((s) => s.service === name);
  return (
    <section>
      <h2>Learning</h2>
      <Told error={error} />
      {l && (
        <>
          <p>
            <strong class={l.ready ? 'good' : 'wait'}>{l.ready ? '✓ ready' : '… waiting'}</strong>: {count(l.edges, 'call')} from {count(l.connections, 'connection')}
          </p>
          {l.missing?.map((m) => <p class="hint" key={m}>{show(m)}</p>)}
          {l.uncalled && <p class="hint">listening, but never called: {l.uncalled.join(', ')}</p>}
        </>
      )}
    </section>
  );
}

function Neighbours({ of, title, edges, end, actions }: { of: string; title: string; edges: Edge[]; end: 'client' | 'server'; actions: Actions }) {
  if (!edges.length) return null;
  const other = end === 'client' ? 'server' : 'client';
  return (
    <section>
      <h2>{title}</h2>
      <ul class="rows">
        {edges.map((e) => (
          <li key={e.client + e.server + port(e)}>
            <button onClick={() => actions.go({ at: 'edge', client: e.client, server: e.server })}>
              <span>{end === 'client' ? named(e.client) : namedAs(e.names?.[0], e.server)}{e[other] !== of && <span class="hint"> at {named(e[other])}</span>}</span>
              <span class={'state ' + stateOf(e)}>
                {port(e)} · {marks[stateOf(e)].word}
              </span>
            </button>
          </li>
        ))}
      </ul>
    </section>
  );
}

function Policies({ name, generation, actions }: { name: string; generation: number; actions: Actions }) {
  const { value, error } = useAnswer(() => get<Policy[]>('policies'), [generation]);
  const own = value?.filter((p) => p.selects.includes(name)) ?? [];
  const generate = async () => actions.go({ at: 'change' }, await generated(`${name.slice(name.indexOf('/') + 1)}.yaml`, { service: name }));
  return (
    <section>
      <h2>Policy</h2>
      <Told error={error} />
      {value && !own.length && <p class="hint">No policy selects it: it is open in every mode.</p>}
      {own.map((p) => (
        <details key={p.kind + p.namespace + p.name + p.mode}>
          <summary>
            {p.kind} {show(p.name)} {p.mode === 'shadow' ? '(shadow)' : ''}
          </summary>
          <pre tabIndex={0}>{p.yaml}</pre>
          <button onClick={() => actions.go({ at: 'change' }, { name: `${p.name}.yaml`, data: p.yaml, of: p })}>Edit</button>{' '}
          <button onClick={() => download({ name: `${p.name}.yaml`, data: p.yaml })}>Download YAML</button>
        </details>
      ))}
      <button onClick={generate}>Generate from observed traffic</button>
    </section>
  );
}

function Workloads({ name, count: n }: { name: string; count: number }) {
  const { value } = useAnswer(() => get<Workload[]>('workloads'), [name, n]);
  const own = value?.filter((w) => w.service === name) ?? [];
  if (!own.length) return null;
  return (
    <section>
      <h2>Workloads</h2>
      <ul class="plain">
        {own.map((w) => (
          <li key={w.id}>
            {short(w.name)} <span class="hint">{w.addrs.join(', ')}{w.local && ` · since ${ago(w.since)}`}{w.error ? ' · ' + show(w.error) : ''}</span>
          </li>
        ))}
      </ul>
    </section>
  );
}
