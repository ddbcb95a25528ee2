import { expect, test } from 'vitest';
import type { Edge, Graph } from '../src/api';
import { roomIn } from '../src/fit';
import { picture } from '../src/model';
import { Places } from '../src/places';
import { wirePath } from '../src/wire';

test.each(Array.from({ length: 12 }, (_, i) => i + 1))('no line crosses a card in random cluster %i, also after it grew', (seed) => {
  let state = seed;
  const random = (n: number) => (state = (state * 48271) % 2147483647) % n;
  const names = ['node', 'dns', 'world', 'node:a', ...Array.from({ length: 3 + random(20) }, (_, i) => `ns${random(3)}/s${i}`)];
  const edge = (): Edge => ({
    client: names[random(names.length)], server: names[random(names.length)], protocol: 'TCP', port: 80, first: '', last: '',
    count: 1, bytes: 0, denied: 1, clients: [], servers: [], verdict: 'deny',
  });
  const graph: Graph = {
    nodes: names.map((name) => ({ name, kind: name.includes('/') ? 'service' : name.replace('node:a', 'network'), workloads: 1 })),
    edges: Array.from({ length: 2 * names.length }, edge),
  };
  const places = new Places();
  for (let round = 0; round < 2; round++) {
    const drawn = picture(graph, { open: new Map() });
    const scene = places.place(drawn, roomIn(1440, 900));
    for (const l of drawn.lines) {
      const { points } = wirePath(scene, l.from, l.to, true);
      const crossed = [...scene.cards].filter(([, c]) => points.some((p) => p.x > c.x + 1 && p.x < c.x + c.w - 1 && p.y > c.y && p.y < c.y + c.h));
      expect(points.length).toBeGreaterThan(1);
      expect(crossed.map(([id]) => `${l.from} → ${l.to} crosses ${id}`)).toEqual([]);
    }
    graph.edges.push(edge(), edge(), edge());
  }
}, 60_000);
