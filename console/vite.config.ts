import react from '@vitejs/plugin-react'
import { defineConfig } from 'vitest/config'

/** CodeMirror and its dependencies, which stay in the editor's own file. */
const EDITOR = /node_modules\/(@codemirror|@lezer|@marijn|crelt|style-mod|w3c-keyname)\//

export default defineConfig({
  plugins: [react()],
  // Files find each other wherever they are served; only the page names them from the beginning (scripts/pack.mjs).
  base: './',
  build: {
    target: 'es2022',
    // Inlined files would be data: URLs, which the page's policy does not let scripts and styles be.
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    // The build is committed, so a small change should touch few files.
    rolldownOptions: {
      output: {
        entryFileNames: 'assets/[name].js',
        // The editor loads on demand. With a hash in its name, an open page never gets the editor of another version.
        chunkFileNames: ({ isDynamicEntry }) => (isDynamicEntry ? 'assets/[name]-[hash].js' : 'assets/[name].js'),
        assetFileNames: 'assets/[name][extname]',
        codeSplitting: {
          groups: [
            { name: 'libraries', test: (id) => /node_modules.*\.[cm]?js$/.test(id) && !EDITOR.test(id) },
            { name: 'texts', test: /src\/i18n\/(en|zh)\// },
          ],
        },
      },
    },
  },
  server: {
    // `npm run dev` beside a server that `make up` started: its API and schema, this source.
    proxy: {
      '/forms.schema.json': 'http://127.0.0.1:8379',
      '/schema.json': 'http://127.0.0.1:8379',
      '^/$': {
        target: 'http://127.0.0.1:8379',
        bypass: (request) => (request.method === 'POST' ? undefined : request.url),
      },
    },
  },
  test: {
    include: ['tests/**/*.test.ts'],
    environment: 'node',
  },
})
