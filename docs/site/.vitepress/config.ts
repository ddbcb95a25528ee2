import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { defineConfig, type MarkdownEnv, type MarkdownRenderer } from 'vitepress'
import { anchorOf, base, checkout, repository, sidebarOf, siteLink } from '../manual.ts'

/** Adapts pages that are written for GitHub. */
function fromGitHub(md: MarkdownRenderer): void {
  md.disable('emoji') // it would also replace text such as "8-)"
  md.core.ruler.push('from_github', (state) => {
    const page = (state.env as MarkdownEnv).relativePath
    for (const token of state.tokens.flatMap((block) => block.children ?? [block])) {
      switch (token.type) {
        case 'link_open':
          token.attrSet('href', siteLink(page, token.attrGet('href') ?? ''))
          break
        case 'code_inline': // Vue must not evaluate {{ }} in code
          token.attrSet('v-pre', '')
          break
        case 'html_block':
        case 'html_inline': // Vite bundles an image only if its path starts with a dot
          token.content = token.content.replace(/\b(src|srcset)="(?![a-z]+:|[./])/g, '$1="./')
      }
    }
  })
}

/** Gives each table cell the header of its column, which style.css shows on a phone. */
function labelCells(md: MarkdownRenderer): void {
  md.core.ruler.push('label_cells', ({ tokens }) => {
    let headers: string[] = []
    let column = 0
    for (const [i, token] of tokens.entries()) {
      if (token.type === 'table_open') headers = []
      if (token.type === 'th_open') headers.push((tokens[i + 1].children ?? []).map((part) => part.content).join(''))
      if (token.type === 'tr_open') column = 0
      if (token.type === 'td_open') token.attrSet('data-header', headers[column++])
    }
  })
}

export default defineConfig({
  title: 'Bulkhead',
  description: 'A micro-segmentation firewall for containers in Kubernetes, Docker and Podman',
  head: [['link', { rel: 'icon', href: `${base}icon.svg` }]],
  base,
  srcDir: '.vitepress/pages', // filled by build.ts
  outDir: join(checkout, '.cache/site'),
  rewrites: { 'README.md': 'index.md' },
  ignoreDeadLinks: true, // links.ts finds them, and broken anchors too
  appearance: 'force-auto', // the screenshots follow the system's color scheme, so a switch would not change them
  markdown: {
    anchor: { slugify: anchorOf },
    attrs: { disable: true }, // braces are text
    languages: [{ name: 'nft', scopeName: 'source.nft', patterns: [], repository: {} }], // shown without colors
    config: (md) => md.use(fromGitHub).use(labelCells),
  },
  vite: { build: { chunkSizeWarningLimit: 2000 } }, // the search index is large, but loaded only for a search
  themeConfig: {
    logo: { src: '/icon.svg', alt: '' },
    sidebar: [{ text: 'Overview', link: '/' }, ...sidebarOf(readFileSync(join(checkout, 'README.md'), 'utf8'))],
    outline: [2, 3],
    search: { provider: 'local', options: { detailedView: true, miniSearch: { searchOptions: { combineWith: 'AND' } } } },
    socialLinks: [{ icon: 'github', link: repository }],
  },
})
