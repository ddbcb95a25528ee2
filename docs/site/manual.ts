// Which files of the repository are pages, and where their links lead on the site.
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { DefaultTheme } from 'vitepress'

export const checkout = fileURLToPath(new URL('../..', import.meta.url))

/** The repository's address: PROJECT (OWNER/NAME) on GitHub, or else the path of the Go module. */
export const repository = process.env.PROJECT ? `https://github.com/${process.env.PROJECT}` : `https://${modulePath()}`

/** The prefix of a link to a file that is not a page. GitHub redirects it if the file is a folder. */
export const sourceURL = `${repository}/blob/main/`

/** The path at which the site is served, with a slash at both ends. */
export const base = posix.join('/', process.env.SITE_BASE ?? '', '/')

function modulePath(): string {
  const match = /^module (\S+)/m.exec(readFileSync(join(checkout, 'go.mod'), 'utf8'))
  if (!match) throw new Error('go.mod: no module path')
  return match[1]
}

export function isPage(file: string): boolean {
  return /^(README|CONTRIBUTING|SECURITY|examples\/policies\/README|docs\/[^/]+\/[^/]+)\.md$/.test(file)
}

/** Returns the anchor that GitHub gives a heading, so that the same link works there and on the site. */
export function anchorOf(heading: string): string {
  return heading.toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-')
}

/** Returns the target on the site of a link in a page. Both `page` and the result start at the root, not at `base`. */
export function siteLink(page: string, link: string): string {
  if (/^([a-z]+:|#|\/\/)/i.test(link)) return link
  const [path] = link.split('#')
  const fragment = link.slice(path.length)
  const file = posix.join(path.startsWith('/') ? '.' : posix.dirname(page), path)
  if (file === 'README.md') return `/${fragment}`
  return (isPage(file) ? '/' : sourceURL) + file + fragment
}

/** Returns one group of the sidebar for each row of the README's table "Documentation". */
export function sidebarOf(readme: string): DefaultTheme.SidebarItem[] {
  const section = readme.split(/^## /m).find((text) => text.startsWith('Documentation\n')) ?? ''
  const rows = [...section.matchAll(/^\| \*\*(.+?)\*\* \|(.+)\|$/gm)]
  if (rows.length === 0) throw new Error('README.md: the section "Documentation" has no row like | **Title** | [text](page) |')
  return rows.map(([, title, cell]) => ({
    text: title,
    collapsed: true,
    items: [...cell.matchAll(/\[(.+?)\]\((.+?)\)/g)].map(([, text, link]) => ({
      text: text.replace(/^./, (first) => first.toUpperCase()).replaceAll('`', ''),
      link: siteLink('README.md', link),
    })),
  }))
}
