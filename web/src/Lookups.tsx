// DNS lookups that policy denies. No connection follows such a lookup, so it has no line on the map.

import { get, type DeniedLookup, type GraphNode, type Review } from './api';
import { useAnswer } from './live';
import { marks } from './Map';
import { Told } from './Panel';
import { named, show } from './text';

export function DeniedLookups({ list }: { list: DeniedLookup[] }) {
  if (!list.length) return null;
  return (
    <>
      {list.map((l) => {
        const mark = l.state === 'denied' ? 'deny' : 'alert';
        return (
          <article class="case lookup" key={l.client + ' ' + l.name}>
            <h3>{named(l.client)} looks up {show(l.name)}</h3>
            <p class={'state ' + mark}>{marks[mark].sign} {l.trial ? 'passes until the trial ends' : marks[mark].word}</p>
            <p>{show(l.reason)}</p>
          </article>
        );
      })}
      <p class="hint">To allow the call behind a lookup, run <code>bulkhead allow CLIENT NAME PORT</code>.</p>
    </>
  );
}

export function ServiceLookups({ node, at }: { node: GraphNode; at: number }) {
  const { value, error } = useAnswer(() => get<Review>('review'), [Math.floor(at / 10_000)]);
  const denied = value?.lookups?.filter((l) => l.client === node.name) ?? [];
  if (!node.restrictsLookups && !denied.length) return null;
  return (
    <section>
      <h2>Lookups</h2>
      {node.restrictsLookups && <p>It can resolve only the outside names that its policy lists.</p>}
      <Told error={error} />
      <DeniedLookups list={denied} />
    </section>
  );
}
