import { appendFileSync, readFileSync } from 'node:fs';

// The Eclipse Public License requires a statement of where the source code is. Vite lists only the licenses.
const elkSource = {
  name: 'elk-source',
  writeBundle() {
    const { version } = JSON.parse(readFileSync('node_modules/elkjs/package.json', 'utf8'));
    const lines = [
      '## Source code of elkjs',
      '',
      `Bulkhead includes elkjs ${version}, unmodified, under the Eclipse Public License 2.0.`,
      'Copyright (c) Kiel University and others. Its source code is available under that license at',
      'https://github.com/kieler/elkjs and, for the Eclipse Layout Kernel, https://github.com/eclipse-elk/elk.',
    ];
    appendFileSync('dist/licences.md', `\n${lines.join('\n')}\n`);
  },
};

// The page lives in a folder that `bulkhead ui` names, so its own addresses are relative. It is never cached, so
// its files have plain names.
export default {
  base: './',
  oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  plugins: [elkSource],
  build: {
    modulePreload: false,
    license: { fileName: 'licences.md' },
    rolldownOptions: {
      output: {
        entryFileNames: 'page.js',
        chunkFileNames: '[name].js',
        assetFileNames: ({ names }) => (names[0].endsWith('.css') ? 'page.css' : '[name][extname]'),
      },
    },
  },
};
