// Generated policies: their questions, and what they allow or close beyond the observed traffic.

import { useState } from 'preact/hooks';
import { send, type File, type Proposal, type ProposalRequest, type ProposedRule } from './api';
import { Told } from './Panel';
import { show } from './text';

/** generated returns the editor's file for a proposal. */
export async function generated(name: string, request: ProposalRequest): Promise<File> {
  const proposal = await send<Proposal>('proposal', request);
  return { name, data: proposal.yaml, generated: { request, proposal } };
}

const titles = { wider: 'Wider than observed', closed: 'Closed directions', accepted: 'Accepted in review', inferred: 'Inferred' };

function line(r: ProposedRule): string {
  if (!r.peer) return `${r.direction} of ${r.service}`;
  const ends = r.direction === 'egress' ? `${r.service} → ${r.peer}` : `${r.peer} → ${r.service}`;
  return `${ends} ${r.ports?.join(', ') ?? 'on all ports'}`;
}

export function Reasons({ file, onEdit }: { file: File; onEdit: (f: File) => void }) {
  const [error, setError] = useState<string>();
  const { request, proposal } = file.generated!;
  const edited = file.data !== proposal.yaml; // an answer generates the text again
  const answer = (id: string, choice: string) =>
    generated(file.name, { ...request, answers: { ...request.answers, [id]: choice } }).then(
      (f) => (onEdit(f), setError(undefined)),
      (e: Error) => setError(e.message),
    );
  const rules = proposal.policies.flatMap((p) => p.rules);
  return (
    <>
      {proposal.questions?.map((q) => (
        <div key={q.id} class={q.required && !q.answer && !q.assumed ? 'case held' : 'case'} role="group" aria-label={show(q.id)}>
          <p>{show(q.text)}</p>
          <div class="buttons">
            {q.choices.map((c) => (
              <button key={c.name} disabled={edited} aria-pressed={c.name === (q.answer ?? q.assumed)} onClick={() => answer(q.id, c.name)}>
                {show(c.effect)}
              </button>
            ))}
          </div>
          {!q.answer && !q.assumed && <p class="hint">Until you answer, only the observed connections are allowed.</p>}
        </div>
      ))}
      <Told error={error} />
      {Object.entries(titles).map(([basis, title]) => {
        const list = rules.filter((r) => r.basis === basis);
        return list.length > 0 && (
          <details key={basis} open={basis === 'wider'}>
            <summary>{title} ({list.length}){edited && ', before your edits'}</summary>
            <ul class="plain">
              {list.map((r) => (
                <li key={line(r) + r.reason}>{show(line(r))} <span class="hint">{show(r.text ?? '')}</span></li>
              ))}
            </ul>
          </details>
        );
      })}
    </>
  );
}
