import { expect, test } from 'vitest';
import { effectLines } from '../src/effectLines';

const loss = (peer: string, loses: string, except?: string[]) => ({ service: 'shop/web', direction: 'egress', peer, loses, except });

test('the ports that an end keeps follow what it loses, in one line', () => {
  const changes = [loss('dns', 'everything but UDP/53'), loss('shop/db', 'everything but TCP/5432'), loss('every pod', 'everything', ['shop/api', 'shop/db'])];
  expect(effectLines(changes, 'loses')).toEqual([
    'egress of shop/web: everything to its DNS resolvers, every pod (except shop/api), except UDP/53 to its DNS resolvers, and except TCP/5432 to shop/db',
  ]);
  expect(effectLines([changes[1]], 'loses')).toEqual(['egress of shop/web: everything to shop/db, except TCP/5432']);
});
