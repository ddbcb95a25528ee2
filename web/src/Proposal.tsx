// Generated policies: their questions, and what they allow or close beyond the observed traffic.

import { useState } from 'preact/hooks';
import { send, type File, type Proposal, type ProposalRequest, type ProposedRule, type Question } from './api';
import { Told } from './Panel';
import { displayName, show } from './text';

/** generated returns the editor's file for a proposal. */
export async function generated(name: string, request: ProposalRequest): Promise<File> {
  const proposal = await send<Proposal>('proposal', request);
  return { name, data: proposal.yaml, generated: { request, proposal } };
}

const titles = { wider: 'Wider than observed', closed: 'Closed directions', accepted: 'Allowed in review', inferred: 'Inferred' };

function line(r: ProposedRule): string {
  const service = displayName(r.service);
  if (!r.peer) return `${r.direction} of ${service}`;
  const peer = r.display?.peer ?? displayName(r.peer);
  const ends = r.direction === 'egress' ? `${service} → ${peer}` : `${peer} → ${service}`;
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

  const choiceOf = (q: Question) => q.answer ?? q.assumed;
  const questions = proposal.questions ?? [];
  const answered = questions.filter(choiceOf);
  const assumed = answered.filter((q) => !q.answer).length;
  const question = (q: Question) => (
    <div key={q.id} class={q.required && !choiceOf(q) ? 'case held' : 'case'} role="group" aria-label={show(q.id)}>
      <p>{show(q.text)}</p>
      <div class="buttons">
        {q.choices.map(({ name, effect }) => (
          <button key={name} disabled={edited} aria-pressed={name === choiceOf(q)} onClick={() => answer(q.id, name)}>
            {show(effect)}
          </button>
        ))}
      </div>
      {!choiceOf(q) && <p class="hint">Until you answer, only the observed calls are allowed.</p>}
    </div>
  );

  return (
    <>
      {questions.filter((q) => !choiceOf(q)).map(question)}
      {answered.length > 0 && (
        <details class="answered">
          <summary>Answered questions ({answered.length}){assumed > 0 && `, ${assumed} from the evidence`}</summary>
          {answered.map(question)}
        </details>
      )}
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
