// The words for the gains or losses of a change. They are those of the commands.

import type { Effect } from './api';
import { displayName } from './text';

const everything = 'everything';
const allBut = 'everything but ';

interface Entry {
  peer: string;
  except: string[];
  spared?: string; // the only ports that do not change
}

const peerName = (name: string) => (name === 'dns' ? 'its DNS resolvers' : name);

/** effectLines has one line for the peers that change in the same way at one end. Ports that are spared follow it. */
export function effectLines(changes: Effect['changes'], kind: 'gains' | 'loses'): string[] {
  const groups = new Map<string, { link: string; entries: Entry[] }>();
  for (const c of changes) {
    const except = (c.display?.except ?? c.except?.map(displayName) ?? []).map(peerName);
    const spared = c[kind]!.startsWith(allBut) && !except.length ? c[kind]!.slice(allBut.length) : undefined;
    const ports = (spared ? everything : c[kind]) + (c.temporary ? ', for a limited time,' : '');
    const link = c.direction === 'ingress' ? 'from' : 'to';
    const head = `${c.direction} of ${c.display?.service ?? displayName(c.service)}: ${ports} ${link}`;
    if (!groups.has(head)) groups.set(head, { link, entries: [] });
    groups.get(head)!.entries.push({ peer: peerName(c.display?.peer ?? displayName(c.peer)), except, spared });
  }

  return [...groups].map(([head, { link, entries }]) => {
    const partial = entries.filter((e) => e.spared);
    if (entries.length === 1 && partial.length) return `${head} ${partial[0].peer}, except ${partial[0].spared}`;

    const peers = entries
      .filter((e) => !e.spared || !entries.some((wider) => wider.except.includes(e.peer)))
      .map((e) => {
        const except = e.except.filter((name) => !partial.some((p) => p.peer === name));
        return except.length ? `${e.peer} (except ${except.join(', ')})` : e.peer;
      });
    const spared = partial.map((e) => `${e.spared} ${link} ${e.peer}`);
    return `${head} ${peers.join(', ')}${spared.length ? ', except ' + spared.join(', and except ') : ''}`;
  });
}
