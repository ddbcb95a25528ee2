// Checks the links, images and anchors of the built site. It uses no network, so it skips links to other sites.
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parse, type DefaultTreeAdapterTypes as HTML } from 'parse5'
import { anchorOf } from './manual.ts'

export interface Site {
  /** The folder of the built site. */
  folder: string
  /** The path at which the folder is served. */
  base: string
  /** The folder in which links that start with `sourceURL` are looked up. */
  checkout: string
  sourceURL: string
}

interface Page {
  anchors: Set<string>
  links: Set<string>
}

/** Stands for the site's host when relative links are resolved. */
const origin = 'https://site.invalid'

/** Returns one message for each broken link of each page. */
export function brokenLinks(site: Site): string[] {
  const files = readdirSync(site.folder, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.html'))
  if (files.length === 0) throw new Error(`${site.folder}: no pages`)
  const pages = new Map(files.sort().map((file) => [file, readPage(join(site.folder, file))]))
  const messages = []
  for (const [file, page] of pages) {
    for (const link of page.links) {
      const url = new URL(link, origin + site.base + file)
      const fault = url.href.startsWith(site.sourceURL) ? sourceFault(site, url) : siteFault(site, pages, url)
      if (fault) messages.push(`${file}: ${link}: ${fault}`)
    }
  }
  return messages
}

function readPage(path: string): Page {
  const page: Page = { anchors: new Set(), links: new Set() }
  const visit = (parent: HTML.ParentNode) => {
    for (const element of parent.childNodes.filter((node) => 'attrs' in node)) {
      for (const { name, value } of element.attrs) {
        if (name === 'id') page.anchors.add(value)
        if (name === 'href' || name === 'src') page.links.add(value)
        if (name === 'srcset') value.split(/,\s+/).forEach((image) => page.links.add(image.split(' ')[0]))
      }
      visit(element)
    }
  }
  visit(parse(readFileSync(path, 'utf8')))
  return page
}

function siteFault(site: Site, pages: Map<string, Page>, url: URL): string | undefined {
  if (url.origin !== origin) return undefined
  if (!url.pathname.startsWith(site.base)) return `outside of ${site.base}`
  const file = decodeURIComponent(url.pathname.replace(/\/$/, '/index.html').slice(site.base.length))
  if (!statSync(join(site.folder, file), { throwIfNoEntry: false })?.isFile()) return 'no such file'
  if (url.hash && !pages.get(file)?.anchors.has(decodeURIComponent(url.hash.slice(1)))) return 'no such anchor'
  return undefined
}

function sourceFault(site: Site, url: URL): string | undefined {
  const path = join(site.checkout, decodeURIComponent(url.href.slice(site.sourceURL.length).split(/[?#]/)[0]))
  if (!statSync(path, { throwIfNoEntry: false })) return 'no such file in the repository'
  if (!url.hash || !path.endsWith('.md')) return undefined
  const prose = readFileSync(path, 'utf8').replace(/^ *```.*?^ *```/gms, '')
  const anchors = [...prose.matchAll(/^#+ (.+)$/gm)].map(([, heading]) => anchorOf(heading))
  return anchors.includes(decodeURIComponent(url.hash.slice(1))) ? undefined : 'no such anchor'
}
