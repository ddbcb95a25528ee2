// What can reach a service and what it can reach, with the rule behind each permission.

import { send, type Exposure as Measured, type Permission } from './api';
import { useAnswer } from './live';
import { Told } from './Panel';
import { count, namedAs, show } from './text';

/** Exposure asks again when version changes, because each answer surveys all nodes. */
export function Exposure({ name, version }: { name: string; version: string }) {
  const { value, error } = useAnswer(() => send<Measured>('exposure', { services: [name], details: true }), [name, version]);
  const own = value?.services.find((s) => s.service === name);
  const all = own?.permissions ?? [];
  const explained = all.filter((p) => p.class !== 'excess');
  return (
    <section>
      <h2>Exposure</h2>
      <Told error={error} />
      {value && own && (
        <>
          <p>
            <strong class={own.excess ? 'wait' : 'good'}>{own.excess ? count(own.excess, 'unused permission') : '✓ no unused permission'}</strong>
            : {count(own.ingress.services, 'service')} can reach it, and it can reach {own.egress.services}
          </p>
          {own.lookups && <p>It can look up {own.lookups.names.length ? `only these outside names: ${show(own.lookups.names.join(', '))}` : 'no outside name'}.</p>}
          <Permissions list={all.filter((p) => p.class === 'excess')} />
          <details>
            <summary>{count(explained.length, 'explained permission')}</summary>
            <Permissions list={explained} />
          </details>
          {[...(own.limits ?? []), ...(value.limits ?? []), ...(value.incomplete ?? [])].map((text) => <p class="hint" key={text}>{show(text)}</p>)}
        </>
      )}
    </section>
  );
}

function Permissions({ list }: { list: Permission[] }) {
  return (
    <ul class="plain">
      {list.map((p) => (
        <li key={JSON.stringify(p)}>
          {p.direction === 'ingress' ? 'from' : 'to'} {p.peer === 'world' ? 'outside' : namedAs(p.display?.peer, p.peer)}{p.except && ` except ${show((p.display?.except ?? p.except).join(', '))}`}: {p.ports}{' '}
          <span class="hint">{show([p.class === 'excess' ? 'unused' : p.class, p.rule, p.reason, p.workload].filter(Boolean).join(' · '))}</span>
        </li>
      ))}
    </ul>
  );
}
