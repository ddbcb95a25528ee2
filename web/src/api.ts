// Client for the daemon's API. The types are generated from docs/schema/openapi.json by `npm run types`.

import type * as wire from '../openapi';

export type * from '../openapi';

// The description has plain strings for these values.
export type Verdict = 'allow' | 'open' | 'held' | 'alert' | 'deny';
export type Mode = 'learn' | 'alert' | 'enforce';

export interface Edge extends wire.Edge {
  verdict?: Verdict;
}

export interface GraphNode extends wire.GraphNode {
  mode?: Mode;
}

export interface Graph extends wire.Graph {
  nodes: GraphNode[];
  edges: Edge[];
}

export interface Alert extends wire.Alert {
  id: string; // always set in the daemon's lists
  severity: 'low' | 'medium' | 'high' | 'critical';
}

export type PreviewRow = wire.PreviewRow & Edge;

export interface Preview extends wire.Preview {
  breaks: PreviewRow[];
  denies?: PreviewRow[];
  opens: PreviewRow[];
}

export interface File extends wire.File {
  of?: wire.Policy; // the active policy when the editor opened this file
  generated?: { request: wire.ProposalRequest; proposal: wire.Proposal }; // if the text began as a proposal
}

/** Refused is an error response, with the daemon's message. */
export class Refused extends Error {
  code?: string; // of the API
  patch?: string; // the change as YAML, if it must be committed to Git instead
}

async function call(method: string, path: string, body?: unknown, headers?: Record<string, string>): Promise<Response> {
  const answer = await fetch('v1/' + path, {
    method,
    body: body === undefined ? undefined : JSON.stringify(body),
    headers: body === undefined ? headers : { ...headers, 'Content-Type': 'application/json' },
    signal: AbortSignal.timeout(120_000),
  }).catch(() => {
    throw new Refused('`bulkhead ui` is not responding; if it has exited, run it again and open its new link');
  });
  if (answer.ok) return answer;
  const text = await answer.text();
  let said = text;
  let code: string | undefined;
  let patch: string | undefined;
  try {
    const e = JSON.parse(text) as { code?: string; message: string; details?: string; patch?: string };
    code = e.code;
    patch = e.patch;
    said = e.details ? `${e.message}: ${e.details}` : e.message;
  } catch {
    // not the daemon's, but what stands before it: plain text
  }
  throw Object.assign(new Refused(said || answer.statusText), { code, patch });
}

/** gather is like send for all nodes. It also returns those that did not answer. */
export async function gather<T>(path: string, body: unknown): Promise<{ value: T; missing: string[] }> {
  const answer = await call('POST', path, body, { 'Bulkhead-Nodes': '*' });
  const { missing = [] } = JSON.parse(answer.headers.get('Bulkhead-Coverage') ?? '{}') as { missing?: wire.MissingNode[] };
  return { value: await answer.json(), missing: missing.map((m) => m.node) };
}

let reportsSince = Date.now() - 60_000;

/** oldestReport is the time from which the daemon may reuse the reports of nodes. It advances only with renewReports. */
export const oldestReport = () => reportsSince;

/** renewReports makes the next requests ask the nodes whose reports are older than maxAge, in milliseconds. */
export function renewReports(maxAge: number) {
  reportsSince = Math.max(reportsSince, Date.now() - maxAge);
}

/** get lets the daemon reuse the reports of nodes that have published no change, because the map asks every few seconds. */
export const get = async <T>(path: string): Promise<T> =>
  (await call('GET', path, undefined, { 'Bulkhead-Max-Age': `${Math.max(0, Date.now() - reportsSince)}ms` })).json();
export const send = async <T>(path: string, body: unknown): Promise<T> => (await call('POST', path, body)).json();
