import { expect, test } from 'vitest'
import { type Key, type Language, type Translate, translate } from '../src/i18n'
import { describePlan } from '../src/pages/history/plan'

const speaking = (language: Language) =>
  Object.assign((key: Key, values = {}) => translate(language, key, values), { language }) as Translate
const skipped = { Operation: 'delete', SkipReason: 'changed-since', Count: 2 }

test('the plan of an undo adds up the kinds, and leaves skipped keys out', () => {
  const groups = [
    { Operation: 'delete', Count: 3 },
    { Operation: 'create', Kind: 'Pod', Count: 1200 },
    { Operation: 'create', Kind: 'Secret', Count: 4 },
    { Operation: 'update', Count: 1 },
    skipped,
  ]
  expect(describePlan(speaking('en'), groups)).toBe(
    'This undo will bring back 1,204 deleted keys, give 1 key its earlier value, and delete 3 keys. 2 keys are skipped.',
  )
  expect(describePlan(speaking('zh'), groups)).toBe(
    '此次撤销将找回 1,204 个已删除的键、还原 1 个键的值和删除 3 个键。有 2 个键会被跳过。',
  )
})

test('an undo that only skips keys changes nothing', () => {
  expect(describePlan(speaking('en'), [skipped])).toBe('This undo would change nothing. 2 keys are skipped.')
})
