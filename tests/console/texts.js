// The console's English texts, by their keys.

const assert = require('node:assert/strict');
const fs = require('node:fs');
const path = require('node:path');

const SOURCES = path.join(__dirname, '../../console/src');
const ENTRY = /^ {2}'([^']+)':\s+(['"])(.*)\2,$/gm;

const folder = path.join(SOURCES, 'i18n/en');
const entries = fs.readdirSync(folder).flatMap((file) => [...fs.readFileSync(path.join(folder, file), 'utf8').matchAll(ENTRY)]);
const TEXTS = new Map(entries.map(([, key, , english]) => [key, english]));

function text(key, values = {}) {
  assert.ok(TEXTS.has(key), `the console has no text ${key}`);
  return TEXTS.get(key).replace(/\{(\w+)\}/g, (_, name) => values[name]);
}

module.exports = { SOURCES, text };
