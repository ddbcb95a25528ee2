// How far a service is on its way to enforcement, as its card shows it.

import type { GraphNode, ServiceMode } from './api';
import { words } from './text';

/** steps has a sign for each step, so that they differ without color. Getters use the words of the current platform. */
export const steps = {
  learning: { sign: '●○○', word: 'learning', hint: 'It has no policy of its own yet; its calls are recorded' },
  open: { sign: '○○○', word: 'open', hint: 'No policy keeps clients out, so their calls pass in every mode' },
  alert: { sign: '●●○', word: 'alert', hint: 'Mode alert: its policy raises alerts and blocks nothing' },
  shadow: { sign: '●●○', word: 'shadow', hint: 'Its policy is a shadow, which reports and blocks nothing' },
  enforced: { sign: '●●●', word: 'enforced', hint: 'Its policy is enforced' },
  unconfirmed: { sign: '?', word: 'unconfirmed', hint: 'A daemon has not confirmed its rules' },
  unprotected: { sign: '!', word: 'unprotected', get hint() { return `A ${words.workload} runs without rules`; } },
  quarantined: { sign: '×', word: 'quarantined', get hint() { return `It reaches nothing, and only its ${words.node} can call it`; } },
  'partly-quarantined': { sign: '×', word: 'quarantine', get hint() { return `Some of its ${words.workload}s are in quarantine`; } },
  mixed: { sign: '◌', word: 'mixed', hint: 'Its services are in different states' },
};

export type Step = keyof typeof steps;

/**
 * stepOf returns the step of a service. row has the stage that `bulkhead protect` shows. An earlier time and an older
 * daemon have none, so only the mode and the protection are known there.
 */
export function stepOf(n: GraphNode, row?: ServiceMode): Step | undefined {
  const status = n.protection?.status;
  if (status === 'unconfirmed' || status === 'unprotected') return status;
  if (n.quarantined) return n.quarantined < n.workloads ? 'partly-quarantined' : 'quarantined';
  if (!n.mode) return undefined;
  if (row?.stage === 'learning' && n.mode !== 'learn' && !row.isolated?.length) return 'open';
  if (row?.stage && row.stage in steps) return row.stage as Step;
  if (n.mode === 'enforce') return status === 'open' ? 'open' : 'enforced';
  return n.mode === 'alert' ? 'alert' : 'learning';
}
