// How far a service is on its way to enforcement, as its card shows it.

import type { GraphNode } from './api';

/** steps has a sign for each step, so that they differ without color. */
export const steps = {
  learning: { sign: '●○○', word: 'learning', hint: 'Mode learn: all traffic passes and is recorded' },
  open: { sign: '○○○', word: 'no policy', hint: 'No policy isolates it, so its traffic passes in every mode' },
  alert: { sign: '●●○', word: 'alert', hint: 'Mode alert: its policy raises alerts and blocks nothing' },
  enforced: { sign: '●●●', word: 'enforced', hint: 'Its policy is enforced' },
  unconfirmed: { sign: '?', word: 'unconfirmed', hint: 'A node has not confirmed its rules' },
  unprotected: { sign: '!', word: 'no rules', hint: 'A workload runs without rules' },
  mixed: { sign: '◌', word: 'mixed', hint: 'Its services are at different steps' },
};

export type Step = keyof typeof steps;

/** stepOf returns the step of a service. isolated has the services that a policy isolates, if that is known. */
export function stepOf(n: GraphNode, isolated?: ReadonlySet<string>): Step | undefined {
  const status = n.protection?.status;
  if (!n.mode) return undefined;
  if (status === 'unconfirmed' || status === 'unprotected') return status;
  if (n.mode === 'learn') return 'learning';
  if (isolated?.has(n.name) === false || (n.mode === 'enforce' && status === 'open')) return 'open';
  return n.mode === 'alert' ? 'alert' : 'enforced';
}
