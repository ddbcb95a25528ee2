import ELK from 'elkjs/lib/elk.bundled.js';
import { expect, test } from 'vitest';
import type { Edge, Graph } from '../src/api';
import { arrange, maxLines, readable, startsCollapsed, variants } from '../src/arrange';
import { badges, cardSize } from '../src/cardSize';
import { mapOf } from '../src/denials';
import { outline, type Engine } from '../src/layout';
import { picture, type View } from '../src/model';
import { overlaps } from '../src/overlap';
import { withOverlay } from '../src/overlay';
import { roomIn } from '../src/room';
import { application } from './application';
import { faults } from './geometry';

const elk = new ELK();
const engine: Engine = (g) => elk.layout(g);
const laptop = roomIn(1440, 900);
const patience = 120_000;

const edge = (client: string, server: string, fields: Partial<Edge> = {}): Edge => ({ ...application().edges[0], client, server, ...fields });

function graph(edges: Edge[], names = edges.flatMap((e) => [e.client, e.server])): Graph {
  return { edges, nodes: [...new Set(names)].map((name) => ({ name, kind: name.includes('/') ? 'service' : name.replace('node:a', 'network'), workloads: 1 })) };
}

/** drawn arranges a graph as the page does, and checks that every line can be followed. */
async function drawn(g: Graph, view: Partial<View> = {}, room = laptop) {
  const outlines = variants(picture(g, { open: new Map(), ...view }), false).map(outline);
  const result = await arrange(engine, outlines, room);
  expect(faults(outlines[result.variant], result.scene)).toEqual([]);
  return result;
}

function randomFrom(seed: number) {
  let state = seed * 7919;
  return (n: number) => (state = (state * 48271) % 2147483647) % n;
}

const seeds = (n: number) => Array.from({ length: n }, (_, i) => i + 1);

test('an empty graph can be arranged', async () => {
  expect((await drawn(graph([]))).scene.cards.size).toBe(0);
}, patience);

test('names of 30 services have 12 pixels in a window of 1600 by 950', async () => {
  expect(application().nodes.filter((n) => n.kind === 'service').length).toBeGreaterThanOrEqual(30);
  expect((await drawn(application(), {}, roomIn(1600, 950))).zoom).toBeGreaterThanOrEqual(readable);
}, patience);

test('services without lines fill the window instead of one column', async () => {
  expect((await drawn(graph([], seeds(60).map((i) => `shop/s${i}`)))).zoom).toBeGreaterThanOrEqual(readable);
}, patience);

test.each(seeds(10))('lines can be followed in random cluster %i, with everything open', async (seed) => {
  const random = randomFrom(seed);
  const namespaces = 1 + random(4);
  const names = ['node', 'dns', 'world', 'node:a', ...Array.from({ length: 6 + random(18) }, (_, i) => `ns${random(namespaces)}/${'s'.repeat(random(16))}${i}`)];
  await drawn(graph([...names, ...names].map(() => edge(names[random(names.length)], names[random(names.length)], { verdict: 'deny', denied: 1 })), names));
}, patience);

test.each(seeds(8))('the first view of random cluster %i is readable', async (seed) => {
  const random = randomFrom(seed);
  const [services, namespaces] = seed % 2 ? [35, 1 + random(10)] : [300, 1 + random(60)];
  const names = Array.from({ length: services }, (_, i) => `ns${random(namespaces)}/${'s'.repeat(random(26))}${i}`);
  const g = graph([...names, ...names].map((client) => edge(client, names[random(services)])), names);

  expect((await drawn(g, { collapsed: await startsCollapsed(engine, g, laptop) })).zoom).toBeGreaterThanOrEqual(readable);
}, patience);

test('namespaces start collapsed only if their services do not fit the window', async () => {
  const chain = (n: number) => graph(seeds(n - 1).map((i) => edge(`shop/service-${i >> 1}`, `shop/service-${i}`)));
  expect(await startsCollapsed(engine, chain(13), roomIn(400, 300))).toBe(false);
  expect(await startsCollapsed(engine, chain(36), roomIn(400, 300))).toBe(true);
  expect(await startsCollapsed(engine, chain(36), roomIn(1920, 1080))).toBe(false);
  expect(await startsCollapsed(engine, chain(300), roomIn(1920, 1080))).toBe(true);
}, patience);

test('counts, modes and the order of the graph do not change the layout', () => {
  const before = application();
  const after: Graph = {
    nodes: before.nodes.toReversed().map((n) => ({ ...n, workloads: 12, mode: n.mode && 'learn' })),
    edges: before.edges.toReversed().map((e) => ({ ...e, count: 1e6, bytes: 1e9, verdict: 'open' })),
  };
  for (const collapsed of [false, true]) {
    const outlines = (g: Graph) => variants(picture(g, { open: new Map(), collapsed }), false).map(outline);
    expect(outlines(after)).toEqual(outlines(before));
  }
});

test('beside an open namespace, lines between the others are hidden unless they need attention', () => {
  const g = graph([edge('a/x', 'b/x'), edge('b/x', 'c/x'), edge('c/x', 'd/x', { verdict: 'deny', denied: 1 })]);
  const p = picture(g, { collapsed: true, open: new Map([['a', true]]) });
  expect(variants(p, false)).toMatchObject([{ lines: [{ from: 'a/x' }, { from: 'c' }], hidden: [{ from: 'b' }], omitted: 1 }]);
  expect(variants(p, true)).toMatchObject([{ lines: p.lines, omitted: 0 }]);
});

const probe = (client: string, server: string) => edge(client, server, { port: 22, verdict: 'deny', count: 0, denied: 1 });

test.each([1, 8])('denials from each client to %i servers change no layout, and their lines can be followed', async (servers) => {
  const before = application();
  const { scene } = await drawn(before);
  const names = [...new Set(picture(before, { open: new Map() }).lines.map((l) => l.to))].filter((name) => name.includes('/'));
  const clients = names.slice(0, 8);
  const probes = clients.flatMap((client, i) => seeds(servers).map((j) => probe(client, names[(i + 2 * j) % names.length])));
  for (const selected of clients) {
    const p = mapOf({ ...before, edges: [...before.edges, ...probes] }, { open: new Map(), selected });
    expect(outline(p)).toEqual(outline(picture(before, { open: new Map() })));
    expect(p.lines.filter((l) => l.verdict === 'deny')).toHaveLength(8);
    expect(faults({ ...outline(p), lines: p.lines }, withOverlay(scene, p))).toEqual([]);
  }
}, patience);

test('a mark hides neither an outage nor a previewed call, and a scanner outside keeps its card', () => {
  const probes = seeds(6).map((i) => probe('world', `shop/s${i}`));
  const g = graph([...probes, edge('world', 'shop/web', { verdict: 'deny', count: 900, denied: 3 })]);
  g.nodes[0].workloads = 0;
  expect(mapOf(g, { open: new Map(), changed: [probes[0]] }).lines.map((l) => l.to)).toEqual(['shop/s1', 'shop/web']);
  expect(mapOf({ ...g, edges: probes }, { open: new Map() }).cards[0]).toMatchObject({ id: 'world', denials: probes });
});

test('the number of lines is limited, and those of a preview are kept', () => {
  const g = graph(seeds(2 * maxLines).map((i) => edge('shop/scanner', `shop/s${i}`, { verdict: 'deny', denied: 1 })));
  const [p] = variants(picture(g, { open: new Map(), changed: [edge('shop/z', 'shop/s1')] }), true);
  expect(p.lines).toHaveLength(maxLines);
  expect(p).toMatchObject({ omitted: maxLines + 1 });
  expect(p.lines[0].from).toBe('shop/z');
});

test('a service that most of its namespace calls is a badge, with its whole name if the card has room', () => {
  const search = picture(application(), { open: new Map() }).cards.find((c) => c.id === 'hotel/search')!;
  expect(badges(search, cardSize(search, false).w)).toEqual({ shown: ['hotel/consul', 'hotel/jaeger'], more: [] });
  expect(badges(search, cardSize(search, true).w)).toEqual({ shown: [], more: ['hotel/consul', 'hotel/jaeger'] });
});

test.each([
  ['a crossing', [0, 10, 20, 10], [10, 0, 10, 20], 0],
  ['a common stretch', [0, 10, 20, 10], [30, 12, 10, 12], 1],
  ['a common vertical stretch', [10, 0, 10, 20], [10, 5, 10, 40], 1],
  ['parallel lines', [0, 10, 20, 10], [0, 17, 20, 17], 0],
  ['one after the other', [0, 10, 20, 10], [20, 10, 40, 10], 0],
])('overlaps: %s', (_, a, b, want) => {
  expect(overlaps([a, b].map(([x, y, x2, y2]) => [{ x, y }, { x: x2, y: y2 }]))).toBe(want);
});
