import { expect, test } from 'vitest'
import { type Translate, translate } from '../src/i18n'
import { describeCompaction } from '../src/pages/configuration/describe'

const t = ((key, values) => translate('en', key, values)) as Translate

test('compaction is off unless the server reports a retention', () => {
  expect([null, undefined].map((settings) => describeCompaction(t, settings))).toEqual(['Off', 'Off'])
})

test('a plain number means hours or revisions, depending on the mode', () => {
  const describe = (AutoCompactionMode: string) =>
    describeCompaction(t, { AutoCompactionMode, AutoCompactionRetention: '12' })
  expect(['periodic', 'revision'].map(describe)).toEqual(['Keeps 12h of history', 'Keeps the last 12 revisions'])
})
