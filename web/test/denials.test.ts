import { expect, test } from 'vitest';
import type { Edge, Graph } from '../src/api';
import { mapOf, serversByState } from '../src/denials';
import { outline } from '../src/layout';
import { sameCard, type View } from '../src/model';
import { application } from './application';

const [allowed] = application().edges;
const edge = (client: string, server: string, fields: Partial<Edge> = {}): Edge => ({ ...allowed, client, server, ...fields });
const probe = (client: string, server: string, fields: Partial<Edge> = {}) => edge(client, server, { port: 22, verdict: 'deny', count: 0, denied: 1, ...fields });
const numbered = (prefix: string, n: number) => Array.from({ length: n }, (_, i) => prefix + (i + 1));
const scan = (client: string, n: number, fields: Partial<Edge> = {}) => numbered('shop/s', n).map((server) => probe(client, server, fields));

function graph(...edges: Edge[]): Graph {
  const names = [...new Set(edges.flatMap((e) => [e.client, e.server]))].sort();
  return { edges, nodes: names.map((name) => (name.includes('/') ? { name, kind: 'service', workloads: 1 } : { name, kind: 'world', workloads: 0 })) };
}

const draw = (g: Graph, view: Partial<View> = {}) => mapOf(g, { open: new Map(), ...view });
const names = ['api.example'];

test('the mark of a node that is known by its address expands', () => {
  const g = graph(...scan('10.0.0.1', 5));
  g.nodes[0].nodes = ['a'];
  expect(draw(g, { selected: 'node:a' }).lines).toHaveLength(5);
});

test('a scan of addresses outside is a mark, and moves no card', () => {
  const call = edge('shop/web', '192.0.2.1', { names });
  const probes = numbered('203.0.113.', 20).map((server) => probe('shop/web', server));
  const p = draw(graph(call, ...probes));
  expect(outline(p)).toEqual(outline(draw(graph(call))));
  expect(p.cards.flatMap((c) => c.denials)).toEqual(probes);
});

test('each line of an expanded mark has all of its ports', () => {
  const p = draw(graph(...scan('shop/web', 60), ...scan('shop/web', 60, { port: 23 })), { selected: 'shop/web' });
  expect(p.lines.map((l) => l.edges.length)).toEqual(Array(40).fill(2));
});

test('a mark does not count calls that passed as blocked', () => {
  const passed = numbered('bank/s', 9).map((server) => edge('shop/web', server, { verdict: 'alert' }));
  const { denials } = draw(graph(...scan('shop/web', 4), ...passed)).cards.find((c) => c.id === 'shop/web')!;
  expect(serversByState(denials)).toEqual([{ state: 'deny', servers: 4 }, { state: 'alert', servers: 9 }]);
});

test.each([
  ['a marked denial at another address', [probe('shop/job', '192.0.2.1', { names }), ...scan('shop/job', 4)]],
  ['a later call without the name', [edge('shop/web', '192.0.2.1', { names }), probe('shop/job', '192.0.2.1')]],
  ['many addresses', numbered('192.0.2.1', 9).map((server) => edge('shop/web', server, { names }))],
])('a peer outside has one card with %s', (_, edges) => {
  const p = draw(graph(edge('shop/web', '192.0.2.2', { names }), ...edges), { selected: 'shop/job' });
  expect(p.cards.filter((c) => c.kind !== 'service').map((c) => c.label)).toEqual(names);
});

test('a panel covers all addresses of its card', () => {
  const g = graph(probe('10.0.0.1', 'shop/web'), edge('node:a', 'shop/web'), edge('shop/web', '192.0.2.1', { names }), edge('shop/web', '192.0.2.2', { names }), probe('shop/job', '192.0.2.1'));
  g.nodes[0].nodes = ['a'];
  const of = (name: string) => sameCard(g, g.nodes.find((n) => n.name === name)!);
  expect(['node:a', '192.0.2.1', 'shop/web'].map(of)).toEqual([['10.0.0.1', 'node:a'], ['192.0.2.1', '192.0.2.2'], ['shop/web']]);
});
