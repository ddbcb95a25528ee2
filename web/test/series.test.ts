import { expect, test } from 'vitest';
import type { Edge, Flow } from '../src/api';
import { barsOf, belongsTo, countedOnce } from '../src/series';

const at = (second: number) => new Date(second * 1000).toISOString();
const row = (direction: string, verdict: string, count: number, first: number, last = first) => ({ direction, verdict, count, time: at(first), last: at(last) }) as Flow;

test('a connection counts once, with the verdict of the end that stopped it', () => {
  const rows = [row('egress', 'allow', 9, 0, 25), row('ingress', 'alert', 6, 0, 15), row('ingress', 'deny', 3, 25), row('egress', 'deny', 1, 40)];
  expect(barsOf(countedOnce(rows), 0, 40_000, 4).map((b) => [b.passed, b.denied])).toEqual([[3, 0], [3, 0], [0, 3], [0, 1]]);
  expect(countedOnce(rows.slice(0, 1))).toHaveLength(1);
});

test('rows match an edge through a Service and by a DNS name', () => {
  const edge = { client: 'shop/web', server: 'shop/db', protocol: 'TCP', port: 5432 } as Edge;
  const call = { ...edge, ...row('egress', 'allow', 1, 0) };
  expect(belongsTo({ ...call, server: 'shop/sql', port: 1, backend: 'shop/db', backendPort: 5432 }, edge)).toBe(true);
  expect(belongsTo({ ...call, client: 'shop/cart' }, edge)).toBe(false);
  expect(belongsTo({ ...call, server: '192.0.2.2', serverIP: '192.0.2.2', serverName: 'db.example' }, { ...edge, server: '192.0.2.1', names: ['db.example'] })).toBe(true);
});
