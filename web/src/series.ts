// The recorded connections of one call, by time.

import type { Edge, Flow } from './api';

export interface Bar {
  passed: number;
  denied: number;
  open: boolean; // a connection stayed established
}

/** belongsTo reports whether a row of the history is about an edge of the graph. */
export function belongsTo(f: Flow, e: Edge): boolean {
  const client = f.client === e.client || (e.client === 'world' && f.client === f.clientIP);
  const outside = f.server === f.serverIP && (e.server === 'world' || (e.names ?? []).includes(f.serverName ?? ''));
  const server = outside || (f.backend ?? f.server) === e.server;
  const frame = f.event === 'spoof' || f.event === 'raw';
  return client && server && !frame && f.protocol === e.protocol && (f.backendPort ?? f.port) === e.port;
}

/** countedOnce drops the connections that left the client, if the server has reported them too. */
export function countedOnce(rows: Flow[]): Flow[] {
  return rows.some((f) => f.direction === 'ingress') ? rows.filter((f) => f.direction === 'ingress' || f.verdict === 'deny') : rows;
}

/** barsOf divides a period into n bars. A row has only a first and a last time, so its count is spread between them. */
export function barsOf(rows: Flow[], since: number, until: number, n: number): Bar[] {
  const bars = Array.from({ length: n }, () => ({ passed: 0, denied: 0, open: false }));
  const indexOf = (time: string) => Math.floor(((Date.parse(time) - since) / (until + 1 - since)) * n);
  for (const f of rows) {
    const first = indexOf(f.time);
    const last = indexOf(f.last ?? f.time);
    for (let i = Math.max(0, first); i <= Math.min(n - 1, last); i++) {
      bars[i][f.verdict === 'deny' ? 'denied' : 'passed'] += f.count / (last - first + 1);
      bars[i].open ||= f.open === true;
    }
  }
  return bars;
}
