import { expect, test } from 'vitest';
import type { GraphNode } from '../src/api';
import { badges } from '../src/cardSize';
import { foldingFor, roomIn } from '../src/fit';
import { picture } from '../src/model';
import { pack, zoomToFit } from '../src/pack';
import { loopRoom, Places } from '../src/places';
import { stepOf } from '../src/step';
import { application } from './application';

const drawn = picture(application(), { open: new Map() });
const room = roomIn(1600, 950);
const scene = new Places().place(drawn, room);

test('names of 30 services have 12 pixels in a window of 1600 by 950', () => {
  const zoom = Math.min(room.w / scene.w, room.h / scene.h);
  expect(application().nodes.filter((n) => n.kind === 'service').length).toBeGreaterThanOrEqual(30);
  expect(15 * zoom).toBeGreaterThanOrEqual(12);
  expect(scene.w * zoom).toBeGreaterThan(0.8 * room.w);
});

test('the lines from services to their databases do not cross', () => {
  const stores = drawn.lines.filter((l) => /mongodb|memcached/.test(l.to)).map((l) => [scene.cards.get(l.from)!, scene.cards.get(l.to)!]);
  expect(stores).toHaveLength(9);
  for (const [a, b] of stores) {
    for (const [c, d] of stores) if (Math.abs(a.x - c.x) < 50 && a.y < c.y) expect(b.y).toBeLessThan(d.y);
  }
});

test('a service that most of its namespace calls is a badge with its whole name', () => {
  const search = drawn.groups.flatMap((g) => g.cards).find((c) => c.id === 'hotel/search')!;
  expect(badges(search)).toEqual({ shown: ['hotel/consul', 'hotel/jaeger'], more: [] });
});

test('packed parts do not overlap', () => {
  const parts = Array.from({ length: 20 }, (_, i) => ({ w: 100 + ((i * 373) % 700), h: 50 + ((i * 197) % 400) }));
  const placed = pack(parts, room).at.map((p, i) => ({ ...p, ...parts[i] }));
  for (const p of placed) expect(placed.filter((q) => p.x < q.x + q.w && q.x < p.x + p.w && p.y < q.y + q.h && q.y < p.y + p.h)).toEqual([p]);
});

test.each([
  ['alert', 'open', 'alert', 'alert'],
  ['alert', 'open', 'learning', 'open'],
  ['enforce', 'enforced', 'shadow', 'shadow'],
  ['enforce', 'open', undefined, 'open'],
  ['enforce', 'enforced', undefined, 'enforced'],
  ['enforce', 'unconfirmed', 'enforced', 'unconfirmed'],
  ['learn', 'unprotected', 'learning', 'unprotected'],
] as const)('mode %s, protection %s and stage %s is the step %s', (mode, status, stage, want) => {
  const node: GraphNode = { name: 'shop/web', kind: 'service', workloads: 1, mode, protection: { status } };
  expect(stepOf(node, { service: node.name, mode, stage })).toBe(want);
});

test.each(Array.from({ length: 20 }, (_, i) => i + 1))('the first view of random cluster %i is readable', (seed) => {
  let state = seed * 7919;
  const random = (n: number) => (state = (state * 48271) % 2147483647) % n;
  const [services, namespaces] = seed % 2 ? [35, 1 + random(10)] : [300, 1 + random(60)];
  const names = Array.from({ length: services }, (_, i) => `ns${random(namespaces)}/${'s'.repeat(random(26))}${i}`);
  const edge = application().edges[0];
  const graph = {
    nodes: names.map((name) => ({ name, kind: 'service', workloads: 1 })),
    edges: [...names, ...names].map((client) => ({ ...edge, client, server: names[random(services)] })),
  };

  const laptop = roomIn(1440, 900);
  const first = new Places().place(picture(graph, { open: new Map(), folding: foldingFor(graph, laptop) }), laptop);
  expect(15 * zoomToFit(first, { w: laptop.w + loopRoom, h: laptop.h })).toBeGreaterThan(11.99);
  const cards = [...first.cards.values()];
  for (const p of cards) {
    expect(p.x >= -1 && p.y >= -1 && p.x + p.w <= first.w + 1 && p.y + p.h <= first.h + 1).toBe(true);
    expect(cards.filter((q) => p.x < q.x + q.w && q.x < p.x + p.w && p.y < q.y + q.h && q.y < p.y + p.h)).toEqual([p]);
  }
}, 60_000);
