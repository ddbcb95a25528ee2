// What the schema of policies knows about a place in a YAML text.

import { yamlLanguage } from '@codemirror/lang-yaml';
import type { CompletionContext, CompletionResult } from '@codemirror/autocomplete';
import type { SyntaxNode } from '@lezer/common';

interface Schema {
  type?: string;
  description?: string;
  properties?: Record<string, Schema>;
  items?: Schema;
  enum?: (string | boolean)[];
  const?: string;
  examples?: string[];
  allOf?: Schema[];
  $ref?: string;
  definitions?: Record<string, Schema>;
}

const schemas = new Map<string, Promise<Schema>>();

/** schemaAt returns the schema for the kind of the YAML document that contains the position. */
function schemaAt(text: string, position: number): Promise<Schema> {
  const index = text.slice(0, position).split(/^---/m).length - 1;
  const kind = /^kind:\s*["']?(GlobalPolicy|AddressGroup)\b/m.exec(text.split(/^---/m)[index])?.[1] ?? 'Policy';
  if (!schemas.has(kind)) schemas.set(kind, fetch(`schema.json?kind=${kind}`).then((answer) => answer.json()));
  return schemas.get(kind)!;
}

/** complete offers the fields that may stand at the cursor, or the values of the one that it stands behind. */
export async function complete(c: CompletionContext): Promise<CompletionResult | null> {
  const word = c.matchBefore(/[\w./-]*/)!;
  const line = c.state.doc.lineAt(c.pos);
  const before = line.text.slice(0, word.from - line.from);
  if (/#|["']$/.test(before) || (word.from === word.to && !c.explicit)) return null;
  // The parser finds the place once something stands there that is whole.
  const value = /:\s+$/.test(before);
  const text = c.state.doc.toString();
  const tried = text.slice(0, word.from) + (value ? 'x' : 'x: ') + text.slice(c.pos);
  const at = yamlLanguage.parser.parse(tried).resolveInner(word.from, 1);
  const name = (pair: SyntaxNode) => {
    const key = pair.getChild('Key');
    return key ? tried.slice(key.from, key.to).replace(/^["']|["']$/g, '') : '';
  };
  const pairs: SyntaxNode[] = []; // that it stands in, the outermost first
  for (let n: SyntaxNode | null = at; n; n = n.parent) if (n.name === 'Pair') pairs.unshift(n);
  const own = value ? undefined : pairs.pop();
  const top = await schemaAt(text, c.pos);
  const whole = (s: Schema): Schema => {
    const more = [...(s.allOf ?? []), ...(s.$ref ? [top.definitions![s.$ref.slice('#/definitions/'.length)]] : [])];
    return more.reduce<Schema>((all, one) => ({ ...whole(one), ...all }), s);
  };
  let schema = whole(top);
  for (const p of pairs) {
    schema = whole(schema.properties?.[name(p)] ?? {});
    if (schema.items) schema = whole(schema.items);
  }
  const there = new Set(own?.parent?.getChildren('Pair').map(name));
  const fields = value ? [] : Object.entries(schema.properties ?? {}).filter(([key]) => !there.has(key));
  const values = schema.enum ?? schema.examples ?? (schema.const ? [schema.const] : []);
  const options = [
    ...fields.map(([key, s]) => ({ label: key, type: 'property', apply: key + ': ', info: whole(s).description })),
    ...values.map((v) => ({ label: String(v), type: 'constant' })),
  ];
  return options.length ? { from: word.from, options, validFor: /^[\w./-]*$/ } : null;
}
