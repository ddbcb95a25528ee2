// A cluster with a hotel application in the style of DeathStarBench, a database operator and monitoring.

import type { Edge, Graph } from '../src/api';

const calls: Record<string, string> = {
  'node:node1': 'edge/nginx',
  'edge/nginx': 'hotel/frontend',
  'hotel/frontend': 'profile recommendation search reservation user consul jaeger',
  'hotel/search': 'geo rate consul jaeger',
  'hotel/profile': 'memcached-profile mongodb-profile consul jaeger',
  'hotel/recommendation': 'mongodb-recommendation consul jaeger',
  'hotel/reservation': 'memcached-reserve mongodb-reservation consul jaeger',
  'hotel/user': 'mongodb-user consul jaeger',
  'hotel/geo': 'mongodb-geo consul jaeger',
  'hotel/rate': 'memcached-rate mongodb-rate consul jaeger',
  'monitoring/prometheus': 'operators/database-operator db/pg',
  'operators/database-operator': 'db/pg kube-apiserver',
  'db/orders': 'pg',
  'db/report': 'pg',
  'db/pg-join': 'pg kube-apiserver',
  'db/pg': 'pg-pooler kube-apiserver',
  'db/backup': 'pg',
  'db/migrate': 'pg',
};

function edge(client: string, server: string, port = 80): Edge {
  const time = '2026-01-01T00:00:00Z';
  return { client, server, protocol: 'TCP', port, first: time, last: time, count: 1, bytes: 0, denied: 0, clients: [], servers: [], verdict: 'allow' };
}

export function application(): Graph {
  const qualified = (client: string, name: string) => (name.includes('/') || name === 'kube-apiserver' ? name : `${client.split('/')[0]}/${name}`);
  const edges = Object.entries(calls).flatMap(([client, servers]) => [
    ...servers.split(' ').map((name) => edge(client, qualified(client, name))),
    ...(client.includes('/') ? [edge(client, 'kube-system/coredns', 53), edge('node', client)] : []),
  ]);
  const names = [...new Set(edges.flatMap((e) => [e.client, e.server]))];
  const node = (name: string) => (name.includes('/') ? { name, kind: 'service', mode: 'enforce' as const } : { name, kind: name === 'node' ? name : 'network' });
  return { edges, nodes: names.map((name) => ({ ...node(name), workloads: 1 })) };
}
