// Packs what Vite built for the binary: node scripts/pack.mjs DIST ASSETS SOURCES_HASH
// Each file is kept in two codings, the smallest that each can be, so that building the binary compresses nothing.
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, extname, join, relative, sep } from 'node:path'
import { brotliCompressSync, brotliDecompressSync, constants, gunzipSync, gzipSync } from 'node:zlib'

const TYPES = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
}

const [dist, assets, hash] = process.argv.slice(2)
if (!dist || !assets || !hash) throw new Error('node scripts/pack.mjs DIST ASSETS SOURCES_HASH')

const files = readdirSync(dist, { recursive: true, withFileTypes: true })
  .filter((entry) => entry.isFile())
  .map((entry) => relative(dist, join(entry.parentPath, entry.name)).split(sep).join('/'))
  .sort()

const rows = []
let total = 0
const written = new Set(['files.rs', 'sources.sha256'])
for (const name of files) {
  const type = TYPES[extname(name)]
  if (!type) throw new Error(`${name}: no content type for it`)
  const built = readFileSync(join(dist, name))
  // The page has many addresses: what it loads has one.
  const plain = name === 'index.html' ? Buffer.from(built.toString().replaceAll('"./', '"/')) : built
  const brotli = brotliCompressSync(plain, {
    params: { [constants.BROTLI_PARAM_QUALITY]: 11, [constants.BROTLI_PARAM_SIZE_HINT]: plain.length },
  })
  const gzip = gzipSync(plain, { level: 9 })
  if (!brotliDecompressSync(brotli).equals(plain) || !gunzipSync(gzip).equals(plain)) throw new Error(`${name}: damaged`)
  const place = join(assets, name)
  mkdirSync(dirname(place), { recursive: true })
  writeFileSync(`${place}.br`, brotli)
  writeFileSync(`${place}.gz`, gzip)
  written.add(`${name}.br`).add(`${name}.gz`)
  total += brotli.length
  rows.push(`    File {
        path: "/${name}",
        content_type: "${type}",
        etag: r#"W/"${createHash('sha256').update(plain).digest('hex').slice(0, 32)}""#,
        brotli: include_bytes!("${name}.br"),
        gzip: include_bytes!("${name}.gz"),
    },
`)
}
writeFileSync(
  join(assets, 'files.rs'),
  `// Written by \`make console\`: the files of the console. Do not edit.

use super::File;

pub(super) static FILES: &[File] = &[
${rows.join('')}];
`,
)
writeFileSync(join(assets, 'sources.sha256'), `${hash}\n`)
for (const entry of readdirSync(assets, { recursive: true, withFileTypes: true })) {
  const place = join(entry.parentPath, entry.name)
  if (entry.isFile() && !written.has(relative(assets, place).split(sep).join('/'))) rmSync(place)
}

console.log(`${files.length} files, ${(total / 1024).toFixed(0)} KiB by brotli`)
