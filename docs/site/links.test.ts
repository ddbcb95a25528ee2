import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { brokenLinks } from './links.ts'

const sourceURL = 'https://git.example/blob/main/'

/** Checks a small site at /manual/ whose page docs/a.html has the given content. */
function check(html: string): string[] {
  const checkout = mkdtempSync(join(tmpdir(), 'bulkhead-site-'))
  const files = {
    'site/index.html': '<h2 id="größe">Größe</h2>',
    'site/docs/a.html': `<h2 id="here">Here</h2>${html}`,
    'site/map.png': '',
    'test/README.md': '## The `lab`\n```sh\n# comment\n```\n',
  }
  try {
    for (const [file, text] of Object.entries(files)) {
      mkdirSync(dirname(join(checkout, file)), { recursive: true })
      writeFileSync(join(checkout, file), text)
    }
    return brokenLinks({ folder: join(checkout, 'site'), base: '/manual/', checkout, sourceURL })
  } finally {
    rmSync(checkout, { recursive: true })
  }
}

test('links that work, and links to other sites, pass', () => {
  const links = ['#here', 'a.html#here', '../#größe', '/manual/', 'https://other.example/x', `${sourceURL}test`, `${sourceURL}test/README.md#the-lab`]
  assert.deepEqual(check(links.map((link) => `<a href="${link}"></a>`).join('') + '<img src="../map.png">'), [])
})

for (const [element, link, fault] of [
  ['a href', 'b.html', 'no such file'],
  ['a href', '/manual/docs', 'no such file'],
  ['a href', '/docs/a.html', 'outside of /manual/'],
  ['a href', '#gone', 'no such anchor'],
  ['a href', '../#here', 'no such anchor'],
  ['a href', `${sourceURL}gone.go`, 'no such file in the repository'],
  ['a href', `${sourceURL}test/README.md#comment`, 'no such anchor'],
  ['img src', 'gone.png', 'no such file'],
  ['source srcset', 'gone.png', 'no such file'],
]) {
  test(`<${element}="${link}"> fails`, () => {
    assert.deepEqual(check(`<${element}="${link}">`), [`docs/a.html: ${link}: ${fault}`])
  })
}
