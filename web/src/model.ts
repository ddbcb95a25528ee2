// From the service graph to what is drawn: cards in groups, and lines between them.

import type { Edge, Graph, GraphNode, Mode, Verdict, ServiceMode } from './api';
import { stepOf, type Step } from './step';
import { displayName, namedAs, short, show, words } from './text';

export interface Card {
  id: string;
  label: string;
  kind: string; // that of the graph's node, or "namespace" for a folded one
  mode?: Mode | 'mixed';
  step?: Step;
  services: number;
  workloads: number;
  shared: string[]; // the shared services that it connects with
  hosts: string[]; // of a node: services in its network, whose connections are the node's
  inner: Edge[]; // with both ends in this card
  denials: Edge[]; // of which it is the client, and that are one mark instead of lines
  overlay?: boolean; // it is added after the layout
}

/** Group is a namespace, the nodes or the servers outside. If it is open, it is a box around its cards. */
export interface Group {
  id: string;
  title: string;
  cards: Card[];
}

/** State is a verdict, or closed: policy denies the edge, and no connection was blocked. */
export type State = Verdict | 'closed' | '';

export interface Line {
  id: string;
  from: string;
  to: string;
  edges: Edge[];
  verdict: State;
  rate: number; // connections a minute since it was first seen
  previewed: boolean; // a preview changes one of its edges
  overlay?: boolean; // it is added after the layout
}

export interface Picture {
  cards: Card[];
  boxes: Group[];
  lines: Line[];
  hidden: Line[]; // not drawn; selecting one of their cards highlights the other
  omitted: number; // how many of them are hidden only because there are too many lines
  cardOf: Map<string, string>; // by name of the graph's node
}

export const outside = ' outside';
export const clusterNodes = ' nodes';
const many = 5; // from how many others on a service can be everybody's
const fewHosts = 8; // that are drawn one by one

export const severity: State[] = ['', 'open', 'closed', 'allow', 'held', 'alert', 'deny'];
export const troubled = (v?: string) => v === 'held' || v === 'alert' || v === 'deny';
export const stateOf = (e: Edge): State => (e.verdict === 'deny' && !e.denied ? 'closed' : (e.verdict ?? ''));
export const worst = (a: State, b: State) => (severity.indexOf(b) > severity.indexOf(a) ? b : a);
export const partOf = (l: Line, edges: Edge[]): Line => ({ ...l, edges, verdict: edges.map(stateOf).reduce(worst) });
/** namespaceOf is the namespace or the project that a service is shown in. */
export const namespaceOf = (service: string) => displayName(service).match(/^([^/]*)\//)?.[1] ?? '';
export const isNamespace = (group: string) => group !== outside && group !== clusterNodes;
export const between = (from: string, to: string) => from + '\0' + to;
export const edgeID = (e: Edge) => [e.client, e.server, e.protocol, e.port].join('\0');

/**
 * sharedServices finds the services that most clients of the cluster or of their namespace call, and those that call
 * most servers or most namespaces, as a scraper does. Calls that are denied or held do not count: a scan makes no
 * service a scraper.
 */
export function sharedServices(graph: Graph): Set<string> {
  const kinds = new Map(graph.nodes.map((n) => [n.name, n.kind]));
  const isService = (name: string) => kinds.get(name) === 'service';
  const callers = new Map<string, Set<string>>();
  const calls = new Map<string, Set<string>>();
  const resolvers = new Map<string, boolean>();
  const edges = graph.edges.filter((e) => !troubled(e.verdict));
  for (const e of edges) {
    if (!isService(e.client) || !isService(e.server) || e.client === e.server) continue;
    resolvers.set(e.server, e.port === 53 && resolvers.get(e.server) !== false);
    if (!callers.has(e.server)) callers.set(e.server, new Set());
    if (!calls.has(e.client)) calls.set(e.client, new Set());
    callers.get(e.server)!.add(e.client);
    calls.get(e.client)!.add(e.server);
  }
  const most = (n: number, of: number) => n >= many && 2 * n > of;
  const out = new Set(graph.nodes.filter((n) => n.kind === 'node' || n.kind === 'dns').map((n) => n.name));
  for (const [name, only53] of resolvers) if (only53) out.add(name);
  const within = (namespace: string, names: Iterable<string>) => [...names].filter((name) => namespaceOf(name) === namespace).length;
  for (const [name, by] of callers) {
    const home = namespaceOf(name);
    // Its lines would cross several columns if its clients also call each other, as those of a tracer do.
    const layered = () => [...by].filter((client) => [...(callers.get(client) ?? [])].some((c) => by.has(c)));
    if (most(by.size, calls.size) || (by.size >= many && most(within(home, layered()), within(home, calls.keys())))) out.add(name);
  }

  // A gateway calls as widely as a scraper, but its lines show the way of requests from outside.
  const fromOutside = (e: Edge) => !isService(e.client) && kinds.get(e.client) !== 'node';
  const gateways = new Set(edges.filter(fromOutside).map((e) => e.server));
  const namespaces = (names: string[]) => new Set(names.filter((n) => !resolvers.get(n)).map(namespaceOf));
  const allNamespaces = namespaces([...callers.keys()]).size;
  for (const [name, to] of calls) {
    const elsewhere = [...namespaces([...to])].filter((namespace) => namespace !== namespaceOf(name)).length;
    if (elsewhere && most(to.size, callers.size)) out.add(name);
    if (gateways.has(name)) continue;

    // Unlike a frontend, it also calls the servers of its servers.
    const indirect = [...to].filter((server) => [...callers.get(server)!].some((c) => to.has(c))).length;
    if (most(elsewhere, allNamespaces) || (indirect >= 2 * many && most(indirect, callers.size))) out.add(name);
  }
  return out;
}

export interface View {
  collapsed?: boolean; // groups start collapsed
  focus?: string; // a service, drawn with its neighbours alone
  selected?: string; // a peer whose denials are drawn as lines
  open: ReadonlyMap<string, boolean>; // what somebody folded or unfolded, by group
  stages?: ReadonlyMap<string, ServiceMode>; // by service, as the daemon reports them
  changed?: Edge[]; // edges of a preview, which are always drawn
}

const isSystem = (n: GraphNode) => Number(namespaceOf(n.name).endsWith('-system'));

/** hostOf is the cluster node that a graph node stands for, if any. */
export const hostOf = (n: GraphNode) => (n.name.startsWith('node:') ? n.name.slice('node:'.length) : n.kind === 'world' ? n.nodes?.[0] : undefined);

/** dnsNames returns the name by which each address outside was called. The last of the edges that has one decides. */
const dnsNames = (edges: Edge[]) => new Map(edges.filter((e) => e.names?.length).map((e) => [e.server, e.names![0]]));

/** sameCard returns the names of all addresses of a cluster node or of a peer outside, or else only that of the node. */
export function sameCard(graph: Graph, node: GraphNode): string[] {
  const names = dnsNames(graph.edges);
  const key = (n: GraphNode) => (hostOf(n) === undefined ? (n.kind === 'world' && names.get(n.name)) || n.name : `node:${hostOf(n)}`);
  return graph.nodes.filter((n) => key(n) === key(node)).map((n) => n.name);
}

/** withoutAcknowledged removes the blocked calls that were acknowledged, and the peers without workloads that have no others. */
export function withoutAcknowledged(graph: Graph): Graph {
  const isOver = (e: Edge) => e.acknowledged && (e.verdict === 'deny' || !e.count);
  return withoutEdges(graph, new Set(graph.edges.filter(isOver)));
}

/** withoutEdges removes edges, and the peers without workloads that have no others, except for those to keep. */
export function withoutEdges(graph: Graph, removed: Set<Edge>, keep?: Set<string>): Graph {
  const edges = graph.edges.filter((e) => !removed.has(e));
  if (edges.length === graph.edges.length) return graph;
  const ends = (list: Edge[]) => new Set(list.flatMap((e) => [e.client, e.server]));
  const [before, after] = [ends(graph.edges), ends(edges)];
  return { ...graph, edges, nodes: graph.nodes.filter((n) => n.workloads > 0 || after.has(n.name) || !before.has(n.name) || keep?.has(n.name)) };
}

/** withEdges adds the edges that a graph does not have yet. */
function withEdges(graph: Graph, edges: Edge[]): Graph {
  if (!edges.length) return graph;
  const [known, named] = [new Set(graph.edges.map(edgeID)), new Set(graph.nodes.map((n) => n.name))];
  const added = edges.filter((e) => !known.has(edgeID(e)));
  const names = [...new Set(added.flatMap((e) => [e.client, e.server]))].filter((name) => !named.has(name));
  const nodes = names.map((name) => ({ name, kind: name.includes('/') ? 'service' : 'network', workloads: 1 }));
  return { ...graph, edges: [...graph.edges, ...added], nodes: [...graph.nodes, ...nodes] };
}

/** picture has a line for every edge of observed. If that is a part of a graph, whole decides who is a client or a neighbour. */
export function picture(observed: Graph, view: View, whole = observed): Picture {
  const graph = withEdges(observed, view.changed ?? []);
  const shared = sharedServices(observed);
  const edges = graph.edges;
  const allEdges = [...whole.edges, ...(view.changed ?? [])];
  const shown = view.focus === undefined ? undefined : neighbours(allEdges, view.focus);
  for (const e of view.changed ?? []) shown?.add(e.client).add(e.server);
  const nodes = graph.nodes.filter((n) => shown?.has(n.name) ?? true);
  const hosts = new Set(nodes.map(hostOf).filter((name) => name !== undefined)).size;
  const called = new Set(edges.map((e) => e.server));
  const names = dnsNames([...allEdges, ...edges]);
  const labelOf = (address: string) => namedAs(names.get(address), address);
  const isServer = (n: GraphNode) => n.kind !== 'service' && hostOf(n) === undefined && !shared.has(n.name) && called.has(n.name);
  const servers = new Set(nodes.filter(isServer).map((n) => labelOf(n.name))).size;
  const boxes = new Map<string, Group>();
  const cards = new Map<string, Card>();
  const cardOf = new Map<string, string>();

  const isFolded = (id: string) => {
    const starts = view.collapsed || (id === clusterNodes && hosts > fewHosts) || (id === outside && servers > fewHosts);
    return view.focus === undefined && !(view.open.get(id) ?? !starts);
  };
  const add = (group: string | undefined, id: string, label: string, n: GraphNode) => {
    const folded = group !== undefined && isFolded(group);
    const title = group === clusterNodes ? `${words.node}s` : show(group?.trim() ?? '');
    const at = folded ? group : id;
    const step = stepOf(n, view.stages?.get(n.name));
    let card = cards.get(at);
    if (!card) {
      card = { id: at, label: folded ? title : label, kind: folded ? 'namespace' : n.kind, mode: n.mode, step, services: 0, workloads: 0, shared: [], hosts: [], inner: [], denials: [] };
      cards.set(at, card);

      // Hosts stand next to the services that they connect with, unless the user has opened their group.
      if (group !== undefined && !folded && (isNamespace(group) || view.open.get(group))) {
        if (!boxes.has(group)) boxes.set(group, { id: group, title, cards: [] });
        boxes.get(group)!.cards.push(card);
      }
    }
    card.services++;
    card.workloads += n.workloads;
    if (card.mode !== n.mode) card.mode = 'mixed';
    if (card.step !== step) card.step = 'mixed';
    cardOf.set(id, at);
    return card;
  };

  const onHosts = graph.nodes.filter((n) => n.hostNetwork).sort((a, b) => isSystem(a) - isSystem(b)); // applications first
  const callsIn = new Set(allEdges.map((e) => e.client));
  const peers = new Map<string, string>(); // the cards of peers outside, by label
  for (const n of nodes) {
    const host = hostOf(n);
    if (n.hostNetwork) {
      // No rules apply to it, and most of its connections are those of its nodes.
      if (callsIn.has(n.name) || called.has(n.name)) add(clusterNodes, n.name, short(n.name), { ...n, kind: 'host', mode: undefined });
    } else if (host !== undefined) {
      const card = add(clusterNodes, `node:${host}`, show(host), { ...n, kind: 'host' });
      card.hosts = onHosts.filter((s) => s.nodes?.includes(host)).map((s) => s.name);
      cardOf.set(n.name, card.id);
    } else if (n.name === 'kube-apiserver' || (n.name === 'default/kubernetes' && n.kind !== 'service')) {
      cardOf.set(n.name, add(undefined, 'kube-apiserver', 'API server', n).id);
    } else if (n.kind === 'service') add(namespaceOf(n.name), n.name, short(n.name), n);
    else if (shared.has(n.name)) add(undefined, n.name, n.kind === 'node' ? `own ${words.node}` : short(n.name), n);
    else if (callsIn.has(n.name) || called.has(n.name)) {
      const label = labelOf(n.name);
      if (!peers.has(label)) peers.set(label, add(callsIn.has(n.name) ? undefined : outside, n.name, label, n).id);
      cardOf.set(n.name, peers.get(label)!);
    }
  }

  // The card of a name also stands for its addresses that only whole has.
  for (const address of names.keys()) {
    const card = peers.get(labelOf(address));
    if (card !== undefined && !called.has(address) && !cardOf.has(address)) cardOf.set(address, card);
  }
  return { cards: [...cards.values()], boxes: [...boxes.values()], ...lines(edges, cardOf, cards, shared, view), omitted: 0, cardOf };
}

function neighbours(edges: Edge[], focus: string): Set<string> {
  const out = new Set([focus]);
  for (const e of edges) {
    if (e.client === focus) out.add(e.server);
    if (e.server === focus) out.add(e.client);
  }
  return out;
}

/** always reports whether an edge passes without a rule, as DNS and the node's probes do. It gets no badge. */
const always = (common: string, e: Edge) => !common.includes('/') || e.port === 53;

function lines(edges: Edge[], cardOf: Map<string, string>, cards: Map<string, Card>, shared: Set<string>, view: View): Pick<Picture, 'lines' | 'hidden'> {
  const [drawn, hidden] = [new Map<string, Line>(), new Map<string, Line>()];
  const changed = new Set(view.changed?.map(edgeID));
  for (const e of edges) {
    const from = cardOf.get(e.client);
    const to = cardOf.get(e.server);
    if (from === undefined || to === undefined) continue;
    if (from === to) {
      cards.get(from)!.inner.push(e);
      continue;
    }
    const common = shared.has(e.client) ? e.client : shared.has(e.server) ? e.server : undefined;
    const previewed = changed.size > 0 && changed.has(edgeID(e));
    const hide = common !== undefined && !troubled(e.verdict) && !previewed && e.client !== view.focus && e.server !== view.focus;
    if (hide) {
      const other = cards.get(common === e.client ? to : from)!;
      if (!other.shared.includes(common) && !always(common, e)) other.shared.push(common);
    }

    addToLine(hide ? hidden : drawn, from, to, e).previewed ||= previewed;
  }
  return { lines: [...drawn.values()], hidden: [...hidden.values()] };
}

/** addToLine adds an edge to the line between two cards, which it creates if necessary. */
export function addToLine(byID: Map<string, Line>, from: string, to: string, e: Edge): Line {
  const id = between(from, to);
  let line = byID.get(id);
  if (!line) byID.set(id, (line = { id, from, to, edges: [], verdict: '', rate: 0, previewed: false }));
  line.edges.push(e);
  line.rate += e.count / Math.max(1, (Date.now() - Date.parse(e.first)) / 60_000);
  line.verdict = worst(line.verdict, stateOf(e));
  return line;
}
