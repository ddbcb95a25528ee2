import { expect, test } from 'vitest';
import type { GraphNode } from '../src/api';
import { stepOf } from '../src/step';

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
