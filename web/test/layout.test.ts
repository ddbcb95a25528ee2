import { expect, test } from 'vitest';
import { between, layered } from '../src/layout';

const size = { w: 100, h: 40 };
const boxes = (ids: Iterable<string>) => [...ids].map((id) => ({ id, ...size }));
const lines = (text: string) => text.split(' ').map((pair): [string, string] => [pair[0], pair[1]]);

test('clients are left of their servers', () => {
  const calls = lines('ab bc ac cd');
  const { at } = layered(boxes('dcba'), calls);
  for (const [client, server] of calls) expect(at.get(client)!.x + size.w).toBeLessThan(at.get(server)!.x);
});

test('a cycle has exactly one backward line', () => {
  const calls = lines('ab bc ca');
  const { at } = layered(boxes('abc'), calls);
  expect(calls.filter(([a, b]) => at.get(a)!.x >= at.get(b)!.x)).toHaveLength(1);
});

test('independent lines do not cross', () => {
  const { at } = layered(boxes('abcd'), lines('ad bc'));
  expect(at.get('a')!.y < at.get('b')!.y).toBe(at.get('d')!.y < at.get('c')!.y);
});

test('a long line avoids the boxes in between', () => {
  const { at, bends } = layered(boxes('abc'), lines('ab bc ac'));
  const points = bends.get(between('a', 'c'))!;
  expect(points).toHaveLength(2);
  for (const p of points) expect(p.y < at.get('b')!.y || p.y > at.get('b')!.y + size.h).toBe(true);
});

test('an empty graph has no size', () => {
  expect(layered([], [])).toMatchObject({ w: 0, h: 0 });
});

test.each(Array.from({ length: 50 }, (_, i) => i + 1))('boxes fit and do not overlap in random graph %i', (seed) => {
  let state = seed;
  const random = (n: number) => (state = (state * 48271) % 2147483647) % n;
  const ids = Array.from({ length: 1 + random(40) }, (_, i) => `s${i}`);
  const calls = Array.from({ length: random(5 * ids.length) }, (): [string, string] => [ids[random(ids.length)], ids[random(ids.length)]]);
  const drawing = layered(boxes(ids), calls);
  const points = ids.map((id) => drawing.at.get(id)!);
  for (const p of points) {
    expect(p.x >= 0 && p.y >= 0 && p.x + size.w <= drawing.w && p.y + size.h <= drawing.h).toBe(true);
    expect(points.filter((q) => Math.abs(p.x - q.x) < size.w && Math.abs(p.y - q.y) < size.h)).toEqual([p]);
  }
});
