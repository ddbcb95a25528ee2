// What a line in a list of alerts says about the calls of its client.

import type { Alert } from './api';

const gotIn = (a: Alert) => a.verdict !== 'deny' && !!a.details?.edges?.length;

/** titleAmong returns the title of a line that shows two alerts. It adds that other calls got in, if neither says so. */
export function titleAmong(worst: Alert, last: Alert, all: Alert[]): string {
  const hidden = !gotIn(worst) && !gotIn(last) && all.some((a) => a.id === worst.id && gotIn(a));
  return (worst.title ?? worst.reason) + (hidden ? '; other calls were let through' : '');
}
