import { afterEach, expect, test } from 'vitest';
import type { Edge, Graph } from '../src/api';
import { picture, sharedServices, withoutAcknowledged, type View } from '../src/model';
import { learnNames, named, words } from '../src/text';

afterEach(() => learnNames([], {}));

function edge(client: string, server: string, fields: Partial<Edge> = {}): Edge {
  const time = '2026-01-01T00:00:00Z';
  return { client, server, protocol: 'TCP', port: 80, first: time, last: time, count: 1, bytes: 0, denied: 0, clients: [], servers: [], verdict: 'allow', ...fields };
}

function graph(...edges: Edge[]): Graph {
  const names = new Set(edges.flatMap((e) => [e.client, e.server]));
  return { edges, nodes: [...names].map((name) => ({ name, kind: name.includes('/') ? 'service' : name, workloads: 2, mode: 'learn' })) };
}

const draw = (g: Graph, view: Partial<View> = {}) => picture(g, { open: new Map(), ...view });
const fanIn = (n: number) => Array.from({ length: n }, (_, i) => edge(`shop/s${i}`, 'ops/log'));

test('edges between two services share a line with the most severe verdict', () => {
  const g = graph(edge('shop/web', 'shop/db'), edge('shop/web', 'shop/db', { port: 22, verdict: 'deny', denied: 1 }), edge('shop/web', 'shop/db', { port: 81, verdict: 'alert' }));
  expect(draw(g).lines).toMatchObject([{ from: 'shop/web', to: 'shop/db', verdict: 'deny', edges: g.edges }]);
});

test.each([
  ['few clients', fanIn(4), []],
  ['most services are clients', fanIn(5), ['ops/log']],
  ['a resolver', [edge('shop/web', 'ops/dns', { port: 53 })], ['ops/dns']],
  ['port 53 among others', [edge('shop/web', 'ops/dns'), edge('shop/web', 'ops/dns', { port: 53 })], []],
])('shared services: %s', (_, edges, want) => {
  expect([...sharedServices(graph(...edges))]).toEqual(want);
});

test('lines to a shared service are hidden unless they are denied or it has the focus', () => {
  const g = graph(...fanIn(5), edge('shop/job', 'ops/log', { verdict: 'deny' }));
  expect(draw(g).lines.map((l) => l.from)).toEqual(['shop/job']);
  expect(draw(g, { focus: 'ops/log' }).lines).toHaveLength(6);
  expect(draw(g).hidden).toHaveLength(5);
});

test.each(['deny', 'alert', 'held'] as const)('probes with the verdict %s move no service and hide no call', (verdict) => {
  const names = ['library', 'staging'].flatMap((namespace) => ['front', 'loans', 'catalog', 'pg', 'redis', 'search'].map((name) => `${namespace}/${name}`));
  const calls = [edge('library/front', 'library/loans'), edge('library/loans', 'library/pg'), edge('staging/loans', 'staging/pg')];
  const g = graph(...calls, ...names.flatMap((a) => names.map((b) => edge(a, b, { port: 22, verdict }))));
  const p = draw(g);
  expect(p.boxes.map((box) => box.cards.map((c) => c.id).sort())).toEqual([names.slice(0, 6).sort(), names.slice(6).sort()]);
  expect([...sharedServices(g)]).toEqual([]);
  expect(p.hidden).toEqual([]);
});

test('a shared service stays in its namespace', () => {
  expect(draw(graph(...fanIn(5))).boxes.find((box) => box.id === 'ops')!.cards).toMatchObject([{ id: 'ops/log' }]);
});

test('a collapsed namespace is one card that summarizes its services', () => {
  const g = graph(edge('shop/web', 'shop/db'), edge('shop/web', 'bank/api'));
  g.nodes[0].mode = 'enforce';
  const p = draw(g, { open: new Map([['shop', false]]) });
  expect(p.cards).toMatchObject([{ id: 'shop', services: 2, workloads: 4, mode: 'mixed' }, { id: 'bank/api' }]);
  expect(p.lines).toMatchObject([{ from: 'shop', to: 'bank/api' }]);
});

test('many servers outside start as one card', () => {
  const crawler = (n: number) => graph(...Array.from({ length: n }, (_, i) => edge('shop/crawler', `host${i}.example`)));
  expect([8, 300].map((n) => draw(crawler(n)).cards.length)).toEqual([9, 2]);
});

test('Compose services are shown in their projects, under their display names', () => {
  const g = graph(edge('default/shop-web', 'default/shop-db'), edge('default/blog-web', 'default/cache'), edge('node', 'default/shop-web'));
  for (const n of g.nodes) if (n.name.includes('-')) n.displayName = n.name.slice('default/'.length).replace('-', '/');
  learnNames(g.nodes, {});

  const p = draw(g);
  expect(p.boxes.map((box) => [box.title, ...box.cards.map((c) => c.label)])).toEqual([['shop', 'web', 'db'], ['blog', 'web'], ['default', 'cache']]);
  expect(p.lines[0]).toMatchObject({ from: 'default/shop-web', to: 'default/shop-db' });
  expect([named('default/shop-db'), words.namespace, p.cards.at(-1)!.label]).toEqual(['shop/db', 'project', 'own host']);
});

test('a service and a DNS name that are called "node" keep that name on a Compose host', () => {
  const g = graph(edge('node', 'default/shop-node'), edge('default/shop-node', '192.0.2.1', { names: ['node'] }));
  g.nodes[0].displayName = 'host';
  g.nodes[1].displayName = 'shop/node';
  learnNames(g.nodes, { containers: true });

  expect(draw(g).cards.map((c) => [c.id, c.label])).toEqual([['node', 'own host'], ['default/shop-node', 'node'], ['192.0.2.1', 'node']]);
});

test('focus shows only direct neighbours', () => {
  const p = draw(graph(edge('shop/web', 'shop/api'), edge('shop/api', 'shop/db')), { focus: 'shop/web' });
  expect([...p.cardOf.keys()]).toEqual(['shop/web', 'shop/api']);
});

test('a peer outside has one card, in both directions and for all addresses of its name', () => {
  const names = ['api.example'];
  const g = graph(edge('world', 'shop/web'), edge('shop/web', 'world'), edge('192.0.2.9', 'shop/web'), edge('shop/web', '192.0.2.1', { names }), edge('shop/web', '192.0.2.2', { names }));
  for (const n of g.nodes) if (n.kind !== 'service') n.kind = 'world';
  expect(draw(g).cards.map((c) => c.label)).toEqual(['world', 'web', '192.0.2.9', 'api.example']);
  expect(draw(g).lines.map((l) => l.edges.length)).toEqual([1, 1, 1, 2]);
});

test('an edge that policy denies is not drawn as denied unless a connection was', () => {
  const g = graph(edge('shop/web', 'shop/db', { verdict: 'deny' }), edge('shop/job', 'shop/db', { verdict: 'deny', denied: 2 }));
  expect(draw(g).lines.map((l) => l.verdict)).toEqual(['closed', 'deny']);
});

test('a preview draws its edges even if they are shared, out of focus or not in the graph yet', () => {
  const g = graph(...fanIn(5), edge('shop/web', 'shop/db'));
  const changed = [g.edges[0], edge('shop/new', 'shop/db')];
  expect(draw(g, { changed, focus: 'shop/web' }).lines.map((l) => l.from).sort()).toEqual(['shop/new', 'shop/s0', 'shop/web']);
});

test('a card has the edges between its own services', () => {
  const p = draw(graph(edge('shop/web', 'shop/db')), { open: new Map([['shop', false]]) });
  expect(p.cards[0].inner).toHaveLength(1);
});

test('nodes, the API server and host-network pods are not visitors or isolated services', () => {
  const g = graph(edge('node:a', 'shop/db'), edge('192.0.2.2', 'shop/db'), edge('kube-apiserver', 'shop/hook'), edge('shop/db', 'default/kubernetes'));
  g.nodes.find((n) => n.name === 'default/kubernetes')!.kind = 'vip';
  Object.assign(g.nodes.find((n) => n.name === '192.0.2.2')!, { kind: 'world', nodes: ['b'] });
  g.nodes.push({ name: 'ops/proxy', kind: 'service', workloads: 2, hostNetwork: true, nodes: ['a', 'b'] });
  const p = draw(g);
  expect(p.boxes.map((x) => x.title)).toEqual(['shop']);
  expect(p.cards.filter((c) => c.kind === 'host').map((c) => [c.label, c.hosts])).toEqual([['a', ['ops/proxy']], ['b', ['ops/proxy']]]);
  expect(p.cardOf.get('default/kubernetes')).toBe(p.cardOf.get('kube-apiserver'));
  expect(p.lines).toHaveLength(4);
});

test('acknowledged calls leave the map with the peers that only they reached', () => {
  const blocked = { count: 0, denied: 1, verdict: 'deny' } as const;
  const g = graph(
    edge('shop/web', 'shop/db', { acknowledged: true }), // it is allowed again
    edge('shop/web', 'shop/cache', { ...blocked, acknowledged: true }),
    edge('shop/web', '203.0.113.7', { ...blocked, acknowledged: true }),
    edge('shop/web', '203.0.113.8', blocked),
  );
  const shown = withoutAcknowledged({ ...g, nodes: g.nodes.map((n) => (n.kind === 'service' ? n : { ...n, workloads: 0 })) });
  expect(shown.edges.map((e) => e.server)).toEqual(['shop/db', '203.0.113.8']);
  expect(shown.nodes.map((n) => n.name)).toEqual(['shop/web', 'shop/db', 'shop/cache', '203.0.113.8']);
});
