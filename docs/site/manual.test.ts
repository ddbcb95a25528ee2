import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sidebarOf, siteLink, sourceURL } from './manual.ts'

test('a link leads to a page of the site, or else to the repository', () => {
  for (const [link, want] of [
    ['../reference/host.md#nri', '/docs/reference/host.md#nri'],
    ['../../README.md#documentation', '/#documentation'],
    ['../../test/README.md#suites', `${sourceURL}test/README.md#suites`],
    ['/go.mod', `${sourceURL}go.mod`],
    ['#limits', '#limits'],
    ['https://other.example/a.md', 'https://other.example/a.md'],
  ]) {
    assert.equal(siteLink('docs/guides/install.md', link), want)
  }
})

test('the sidebar comes only from the table "Documentation"', () => {
  const other = '## Other\n| **No** | [no](docs/a/no.md) |\n'
  assert.deepEqual(sidebarOf(`${other}## Documentation\n| **Use** | [a host](docs/a/b.md), [API](api.json) |\n`), [
    { text: 'Use', collapsed: true, items: [{ text: 'A host', link: '/docs/a/b.md' }, { text: 'API', link: `${sourceURL}api.json` }] },
  ])
  assert.throws(() => sidebarOf(other), /has no row/)
})
