// One line of the map: each port of it, what was seen, and which rule says what.

import { send, type Edge, type Explanation, type Refused } from './api';
import { CallChart } from './CallChart';
import type { Live } from './live';
import { useAnswer } from './live';
import { marks } from './Map';
import { edgeID, stateOf, type Line } from './model';
import { Panel, Told } from './Panel';
import type { Actions } from './navigation';
import { ago, bytes, clock, count, named, namedAs, port, process, short, show } from './text';

interface Props {
  client: string;
  server: string;
  line?: Line; // that of a collapsed group also has the edges of other services
  live: Live;
  actions: Actions;
}

export function EdgePanel({ client, server, line, live, actions }: Props) {
  const edges = live.graph.edges.filter((e) => e.client === client && e.server === server);
  const others = line?.edges.filter((e) => e.client !== client || e.server !== server) ?? [];
  const name = edges[0]?.names?.[0];
  return (
    <Panel title={`${short(client)} → ${name ? show(name) : short(server)}`} kind="calls" onClose={actions.close}>
      <p class="ends">
        <button onClick={() => actions.go({ at: 'service', name: client })}>{named(client)}</button> calls{' '}
        <button onClick={() => actions.go({ at: 'service', name: server })}>{namedAs(name, server)}</button>
      </p>
      {!edges.length && <p>This call is no longer on the map.</p>}
      {edges.map((e) => <Port key={edgeID(e)} edge={e} generation={live.status.generation} until={live.until} actions={actions} />)}
      {others.length > 0 && (
        <section>
          <h2>Also on this line</h2>
          <ul class="rows">
            {others.map((e) => (
              <li key={edgeID(e)}>
                <button onClick={() => actions.go({ at: 'edge', client: e.client, server: e.server })}>
                  <span>{named(e.client)} → {namedAs(e.names?.[0], e.server)}</span>
                  <span class={'state ' + stateOf(e)}>{port(e)} · {marks[stateOf(e)].word}</span>
                </button>
              </li>
            ))}
          </ul>
        </section>
      )}
    </Panel>
  );
}

/** explain asks about the first workloads of an edge or, if one has ended, about its services. The result is null if one of these is gone too. */
async function explain(e: Edge): Promise<Explanation | null> {
  const ask = (client: string, server: string) =>
    send<Explanation>('explain', { client, server, protocol: e.protocol, port: e.port }).catch((refusal: Refused) => {
      if (refusal.code !== 'not-found') throw refusal;
      return null;
    });
  return (await ask(e.clients[0] ?? e.client, e.servers[0] ?? e.server)) ?? ask(e.client, e.server);
}

function Port({ edge: e, generation, until, actions }: { edge: Edge; generation: number; until?: number; actions: Actions }) {
  const why = useAnswer(() => explain(e), [generation, e.verdict]);
  return (
    <section>
      <h2>
        {port(e)} <span class={'state ' + stateOf(e)}>{marks[stateOf(e)].word}</span>
      </h2>
      <dl>
        <dt>Seen</dt>
        <dd>
          {count(e.count, 'connection')}{until === undefined ? `, ${bytes(e.bytes)}` : ' in about an hour'}{e.denied > 0 && <strong>, {count(e.denied, 'connection')} denied</strong>}
        </dd>
        <dt>First</dt>
        <dd title={e.first}>{clock(e.first)}, {ago(e.first)}</dd>
        <dt>Last</dt>
        <dd title={e.last}>{clock(e.last)}, {ago(e.last)}</dd>
        {e.appProtocol && (<><dt>Speaks</dt><dd>{e.appProtocol}{e.sni && `, server name ${show(e.sni)}`}</dd></>)}
        {e.vip && (<><dt>Through</dt><dd>{e.vip}</dd></>)}
        {e.names && (<><dt>Names</dt><dd>{e.names.map(show).join(', ')}</dd></>)}
        {e.clients.length > 0 && (<><dt>By</dt><dd>{e.clients.map(short).join(', ')}</dd></>)}
        {e.process && (<><dt>Process</dt><dd>{process(e.process)}</dd></>)}
      </dl>
      <CallChart edge={e} until={until} />
      {why.value === null && <p class="hint">One end of this call no longer exists, so no current policy decides it.</p>}
      {until !== undefined && why.value && <p class="hint">Under the current policies:</p>}
      <Told error={why.error} />
      {why.value && (
        <dl>
          <dt>Egress</dt>
          <dd>{side(why.value.egress)}</dd>
          <dt>Ingress</dt>
          <dd>{side(why.value.ingress)}</dd>
        </dl>
      )}
      {why.value?.notes?.map((n) => <p class="hint" key={n}>{show(n)}</p>)}
      {e.verdict === 'held' && <button onClick={() => actions.go({ at: 'review' })}>Review it</button>}
    </section>
  );
}

const side = (s: Explanation['egress']) => `${s.verdict}: ${show(s.reason)}${s.rule && !s.reason.includes(s.rule) ? ` (${show(s.rule)})` : ''}`;
