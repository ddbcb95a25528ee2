import { afterEach, expect, test, vi } from 'vitest';
import { get, oldestReport, renewReports } from '../src/api';

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test('only an action of the user outdates the reports of nodes', async () => {
  const ages: string[] = [];
  vi.stubGlobal('fetch', async (_: string, { headers }: { headers: Record<string, string> }) => {
    ages.push(headers['Bulkhead-Max-Age']);
    return new Response('{}');
  });
  vi.useFakeTimers({ now: oldestReport() + 3_600_000, toFake: ['Date'] });

  await get('graph');
  for (const maxAge of [60_000, 0, 60_000]) {
    renewReports(maxAge);
    await get('graph');
  }
  expect(ages).toEqual(['3600000ms', '60000ms', '0ms', '0ms']);
});
