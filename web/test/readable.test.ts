import { expect, test } from 'vitest';
import type { GraphNode } from '../src/api';
import { badges } from '../src/cardSize';
import { picture } from '../src/model';
import { pack } from '../src/pack';
import { Places } from '../src/places';
import { stepOf } from '../src/step';
import { application } from './application';

const drawn = picture(application(), { open: new Map() });
const scene = new Places().place(drawn);

test('names of 30 services have 11 pixels in a window of 1600 by 950', () => {
  const room = { w: 1564, h: 780 };
  const zoom = Math.min(room.w / scene.w, room.h / scene.h);
  expect(application().nodes.filter((n) => n.kind === 'service').length).toBeGreaterThanOrEqual(30);
  expect(15 * zoom).toBeGreaterThanOrEqual(11);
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
  const placed = pack(parts).at.map((p, i) => ({ ...p, ...parts[i] }));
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
