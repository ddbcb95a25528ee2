import { expect, test } from 'vitest';
import type { Alert, GraphNode } from '../src/api';
import { titleAmong } from '../src/outcome';
import { stepOf } from '../src/step';

test('a card shows a quarantine, unless its rules are in doubt', () => {
  const node: GraphNode = { name: 'shop/web', kind: 'service', workloads: 2, mode: 'learn' };
  expect(stepOf({ ...node, quarantined: 2 })).toBe('quarantined');
  expect(stepOf({ ...node, quarantined: 1 })).toBe('partly-quarantined');
  expect(stepOf({ ...node, quarantined: 2, protection: { status: 'unconfirmed' } })).toBe('unconfirmed');
});

test('a line does not only say blocked for a client that also got in', () => {
  const alert = (id: string, verdict: string) => ({ id, verdict, title: 'web → db: blocked', details: { edges: [{}] } }) as Alert;
  const blocked = alert('a', 'deny');
  expect(titleAmong(blocked, blocked, [blocked, alert('a', 'alert')])).toBe('web → db: blocked; other calls were let through');
  expect(titleAmong(blocked, blocked, [blocked, alert('b', 'alert')])).toBe('web → db: blocked');
});
