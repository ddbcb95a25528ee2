import { afterEach, expect, test } from 'vitest';
import type { GraphNode } from '../src/api';
import { steps } from '../src/step';
import { learnNames, named, namedAs, short, show, words } from '../src/text';

afterEach(() => learnNames([], {}));

const compose: GraphNode[] = [
  { name: 'node', displayName: 'host', kind: 'node', workloads: 0 },
  { name: 'default/shop-node', displayName: 'shop/node', kind: 'service', workloads: 1 },
];

test.each([
  ['node', 'host', 'host'],
  ['default/shop-node', 'shop/node', 'node'],
  ['default/node', 'default/node', 'node'],
  ['10.0.0.0/8', '10.0.0.0/8', '10.0.0.0/8'],
  ['2001:db8::/32', '2001:db8::/32', '2001:db8::/32'],
])('the end %s is named %s, or %s for short', (end, long, brief) => {
  learnNames(compose, { containers: true });
  expect([named(end), short(end)]).toEqual([long, brief]);
});

test.each(['node', 'default/shop-node', 'scrape the node exporter in default/policies'])('the finished text "%s" is shown as it is', (text) => {
  learnNames(compose, { containers: true });
  expect([show(text), namedAs(text, '192.0.2.1')]).toEqual([text, text]);
});

test.each([
  ['a cluster', [], {}, 'node'],
  ['containers without a project', [], { containers: true }, 'host'],
  ['projects, and an older daemon', compose, {}, 'host'],
])('sentences have the words of %s', (_, nodes, status, want) => {
  learnNames(nodes, status);
  expect(words.node).toBe(want);
  expect(steps.quarantined.hint).toContain(`only its ${want} can`);
});
