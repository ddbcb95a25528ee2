// Names, labels and reasons are others' words. The page only ever sets them as text; what could still reorder or
// hide letters on the screen is written out.

import type { GraphNode, Process, Status } from './api';

const hidden = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

export const show = (s: string) => s.replace(hidden, (c) => `\\u{${c.codePointAt(0)!.toString(16)}}`);

const ofClusters = { namespace: 'namespace', Namespaces: 'Namespaces', pod: 'pod', workload: 'workload', node: 'node' };
const ofProjects = { namespace: 'project', Namespaces: 'Projects', pod: 'container', workload: 'container', node: 'host' };

/** words are those of the user's platform. */
export let words = ofClusters;

let displayNames = new Map<string, string>();

/** learnNames takes the display names from the newest graph, and the words from the daemon's status. */
export function learnNames(nodes: GraphNode[], status: Pick<Status, 'containers' | 'kubernetes'>) {
  displayNames = new Map(nodes.flatMap((n) => (n.displayName ? [[n.name, n.displayName]] : [])));
  const hasProjects = displayNames.size > 0 && !status.kubernetes; // an older daemon does not report containers
  words = status.containers || hasProjects ? ofProjects : ofClusters;
}

/** displayName is "shop/db" for the service db of the Compose project shop. Requests use its stored name. */
export const displayName = (service: string) => displayNames.get(service) ?? service;

/** named is the stored name of an end of a call, as the commands accept it. Never pass it any other text. */
export const named = (end: string) => show(displayName(end));

/** namedAs is like named, unless the end has a finished name, such as a DNS name, which is shown as it is. */
export const namedAs = (finished: string | undefined, end: string) => show(finished ?? displayName(end));

const network = /^([\d.]+|.*:.*)\/\d+$/;

/** short is like named, but omits the namespace of a service or a workload. */
export function short(end: string): string {
  const name = named(end);
  return network.test(end) ? name : name.slice(name.indexOf('/') + 1);
}

/** process is who opened a connection. */
export const process = (p: Process) => [p.command ?? 'an exited process', p.notInImage && `not in the image (${p.notInImage})`, p.user && `user ${p.user}`, p.image].filter(Boolean).map((s) => show(s!)).join(', ');

export const port = (e: { protocol: string; port: number }) => `${e.protocol}/${e.port}`;

export const count = (n: number, one: string, many = one + 's') => `${n.toLocaleString('en')} ${n === 1 ? one : many}`;

export function bytes(n: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${i === 0 ? n : n.toFixed(1)} ${units[i]}`;
}

/** ago is how long before now a time was, in the unit that fits. */
export function ago(time: string, now = Date.now()): string {
  const s = Math.max(0, (now - Date.parse(time)) / 1000);
  if (s < 120) return `${Math.floor(s)}s ago`;
  if (s < 7200) return `${Math.floor(s / 60)}m ago`;
  if (s < 172800) return `${Math.floor(s / 3600)}h ago`;
  return `${Math.floor(s / 86400)}d ago`;
}

export const clock = (time: string | number) =>
  new Date(time).toLocaleString('en-GB', { month: 'short', day: 'numeric', hour: '2-digit', minute: '2-digit', second: '2-digit' });
