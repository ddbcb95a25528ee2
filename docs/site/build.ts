// Builds the manual as a site, and fails if a link is broken. `make site` runs it.
import { cpSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { build, resolveConfig } from 'vitepress'
import { brokenLinks } from './links.ts'
import { base, checkout, isPage, sourceURL } from './manual.ts'

/** Copies the pages and their images below this folder, because Vite looks for node_modules above each page. */
function copyPages(to: string): void {
  const docs = readdirSync(join(checkout, 'docs'), { withFileTypes: true }).filter((entry) => entry.isDirectory())
  const folders = ['.', 'examples/policies', ...docs.map(({ name }) => join('docs', name))]
  const pages = folders.flatMap((folder) => readdirSync(join(checkout, folder)).map((name) => join(folder, name))).filter(isPage)
  for (const path of [...pages, 'docs/images']) cpSync(join(checkout, path), join(to, path), { recursive: true })
  cpSync(join(checkout, 'web/public/icon.svg'), join(to, 'public/icon.svg'))
}

const root = join(checkout, 'docs/site')
const { srcDir, outDir } = await resolveConfig(root, 'build', 'production')
for (const folder of [srcDir, outDir]) rmSync(folder, { recursive: true, force: true })
try {
  copyPages(srcDir)
  await build(root)
} finally {
  rmSync(srcDir, { recursive: true, force: true })
}

const broken = brokenLinks({ folder: outDir, base, checkout, sourceURL })
if (broken.length > 0) {
  console.error(`${broken.join('\n')}\nbroken links: ${broken.length}; correct them in the .md files of these pages`)
  process.exitCode = 1
} else {
  console.log(`the site is in ${outDir}, and no link is broken`)
}
