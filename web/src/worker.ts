// Runs ELK in a worker, so that the page responds during a layout.

import ELK, { type ElkNode } from 'elkjs/lib/elk-api';
// oxlint-disable-next-line import/default -- Vite copies the file and exports its address
import address from 'elkjs/lib/elk-worker.min.js?url';
import type { Engine } from './layout';

interface TrustedTypes {
  createPolicy(name: string, rules: { createScriptURL: () => string }): { createScriptURL(input: string): string };
}

// The page's Content-Security-Policy accepts a worker's address only from this policy, which returns no other address.
const policy = (globalThis as { trustedTypes?: TrustedTypes }).trustedTypes?.createPolicy('layout-worker', { createScriptURL: () => address });

function start(): Engine {
  const worker = new Worker(policy?.createScriptURL('') ?? address);
  const elk = new ELK({ workerFactory: () => worker, algorithms: ['layered', 'rectpacking'] });
  const waiting = new Set<(e: Error) => void>();
  worker.onerror = (e) => {
    worker.terminate();
    running = undefined;
    for (const reject of waiting) reject(new Error(e.message ?? 'its worker did not load'));
  };
  return (graph) =>
    new Promise((resolve, reject) => {
      waiting.add(reject);
      elk.layout(graph).then(resolve, reject).finally(() => waiting.delete(reject));
    });
}

let running: Engine | undefined = start(); // it loads while the page waits for the graph

const remembered = 24;
const results = new Map<string, ElkNode>(); // the oldest first

/** engine remembers its last results, so that returning to a view takes no time. */
export const engine: Engine = async (graph) => {
  const key = JSON.stringify(graph);
  const result = results.get(key) ?? (await (running ??= start())(graph));
  results.delete(key);
  results.set(key, result);
  if (results.size > remembered) results.delete(results.keys().next().value!);
  return result;
};
