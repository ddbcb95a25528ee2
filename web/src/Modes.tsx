// All services at a glance: in which state each is, and whether it is ready for the next; and a mode for all.

import { useState } from 'preact/hooks';
import { get, type GraphNode, type Learning, type Mode } from './api';
import { Change } from './Change';
import type { Live } from './live';
import { useAnswer } from './live';
import { namespaceOf } from './model';
import { Panel, Told } from './Panel';
import type { Actions } from './navigation';
import { ServiceState, State, useStepOf } from './State';
import { named, show, words } from './text';

/** allNodes is how long the emergency switch waits for other nodes. */
const allNodes = '8s';

export function ModesPanel({ live, actions }: { live: Live; actions: Actions }) {
  const [next, setNext] = useState<Mode>();
  const services = live.graph.nodes.filter((n) => n.kind === 'service' && !n.hostNetwork);
  const namespaces = [...new Set(services.map((n) => namespaceOf(n.name)))];
  const stepOf = useStepOf();
  const emergency = next === 'learn';
  return (
    <Panel title="Modes" kind="all services" onClose={actions.close}>
      <ModeButtons mode={next} onPick={setNext} />
      <p class="hint">for all services. Learn is the emergency switch: it allows all traffic immediately and overrides declared modes until it is lifted.</p>
      {next && (
        <Change
          key={next}
          request={{ mode: next, services: ['*'], wait: emergency ? allNodes : undefined }}
          does={`Set all to ${next}`}
          confirms={next === 'enforce'}
          urgent={emergency}
          actions={actions}
          onDone={() => setNext(undefined)}
        />
      )}
      <section>
        <h2>{words.Namespaces}</h2>
        <div class="buttons">
          {namespaces.map((name) => {
            const [step, ...others] = new Set(services.filter((n) => namespaceOf(n.name) === name).map(stepOf));
            return (
              <button key={name} onClick={() => actions.go({ at: 'namespace', name })}>
                {show(name)} <State step={others.length ? 'mixed' : step} />
              </button>
            );
          })}
        </div>
      </section>
      <ServiceRows services={services} live={live} actions={actions} />
    </Panel>
  );
}

export const LiftPanel = ({ actions }: { actions: Actions }) => (
  <Panel title="Lift the emergency switch" kind="all services" onClose={actions.close}>
    <p class="hint">Restores the declared modes, and those that commands had set before the switch.</p>
    <Change request={{ do: 'lift', wait: allNodes }} does="Lift the switch" actions={actions} onDone={actions.close} />
  </Panel>
);

/** commonMode is the mode of all the services, or undefined if they differ. */
export const commonMode = (services: GraphNode[]) => (services.every((n) => n.mode === services[0].mode) ? services[0]?.mode : undefined);

export function ServiceRows({ services, live, actions }: { services: GraphNode[]; live: Live; actions: Actions }) {
  const { value, error } = useAnswer(() => get<Learning>('learning'), [Math.floor(live.at / 5000), live.status.generation]);
  const ready = new Map(value?.services.map((s) => [s.service, s]));
  return (
    <section>
      <h2>Services</h2>
      <Told error={error} />
      <ul class="rows">
        {services.map((n) => {
          const l = ready.get(n.name);
          return (
            <li key={n.name}>
              <button onClick={() => actions.go({ at: 'service', name: n.name })}>
                <span>{named(n.name)} <ServiceState node={n} /></span>
                {l && <span class="hint">{l.ready ? '✓ ready' : `… waiting: ${show(l.missing?.join('; ') ?? '')}`}</span>}
              </button>
            </li>
          );
        })}
      </ul>
    </section>
  );
}

export const modes: { mode: Mode; does: string }[] = [
  { mode: 'learn', does: 'all traffic passes and is recorded' },
  { mode: 'alert', does: 'all traffic passes; policy violations raise alerts' },
  { mode: 'enforce', does: 'traffic that policy denies is blocked' },
];

export const ModeButtons = ({ mode, onPick }: { mode?: Mode; onPick: (m: Mode) => void }) => (
  <div class="modes" role="group" aria-label="Mode">
    {modes.map((m) => (
      <button key={m.mode} aria-pressed={mode === m.mode} title={m.does} onClick={() => onPick(m.mode)}>{m.mode}</button>
    ))}
  </div>
);
