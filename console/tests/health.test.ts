import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { ApiError, resultOf } from '../src/api/client'
import { type Language, type Translate, translate, translateWord } from '../src/i18n'
import { adviceOf, capitalized, isUnobserved, problemTitle, reasonLines } from '../src/pages/health'

const translator = (language: Language) =>
  Object.assign((...[key, values]: Parameters<Translate>) => translate(language, key, values), {
    word: (prefix: string, word: string) => translateWord(language, prefix, word),
    language,
  })
const [en, zh] = [translator('en'), translator('zh')]
const members = (...statuses: string[]) => statuses.map((Status) => ({ Name: '', Zone: '', Version: '', Status }))
const span = (Kind: string, text: string, words: string) => {
  const Start = Array.from(text.slice(0, text.indexOf(words))).length
  return { Kind, Start, End: Start + Array.from(words).length, Value: '' }
}

test('advice keeps its commands and loses the remarks about actions', () => {
  const Advice = 'Run `cetcd recover a` (RecoverEtcdInstance). It (also) shows.'
  const NextStep = {
    Kind: 'recover',
    Phrase: '',
    Remark: '',
    Spans: [span('remark', Advice, ' (RecoverEtcdInstance)')],
  }
  expect(adviceOf({ Advice, NextStep })).toBe('Run `cetcd recover a`. It (also) shows.')
  expect(adviceOf({ Advice, NextStep: null })).toBe(Advice)
})

test('a problem counts the members that are down', () => {
  const title = (...statuses: string[]) => problemTitle(en, 'MembersHealthy', members(...statuses))
  expect(title('Running', 'Stopped', 'Unhealthy')).toBe('2 of 3 members are down')
  expect(title('Running', 'Stopped', 'Learner')).toBe('1 of 3 members is down')
  expect(title('Unhealthy', 'Stopped', 'Stopped')).toBe('No member is serving requests')
  expect(title('Stopped')).toBe('The only member is down')
  expect(title('Unknown')).toBe('A member is down')
})

test('an unknown condition still gets a title', () =>
  expect(problemTitle(en, 'Unheard')).toBe('The Unheard check failed'))

test('a reason has one fact per line in any wording, and does not repeat its title', () => {
  const lines = (Reason: string, facts: string[], title = '') =>
    reasonLines({ Reason, ReasonSpans: facts.map((fact) => span('sentence', Reason, fact)) }, title)
  expect(
    lines('etcd v3.5.9 exited. Quorum requires 2 members', ['etcd v3.5.9 exited', 'Quorum requires 2 members']),
  ).toBe('etcd v3.5.9 exited.\nQuorum requires 2 members')
  expect(lines('1 is down. Member 1 exited', ['1 is down', 'Member 1 exited'], '1 is down')).toBe('Member 1 exited')
  expect(lines('无法写入。成员 1 未运行', ['无法写入', '成员 1 未运行'])).toBe('无法写入。\n成员 1 未运行')
  expect(lines('ask Dr. No 😀; then wait', ['ask Dr. No 😀', 'then wait'])).toBe('Ask Dr. No 😀;\nthen wait')
  expect(lines('', [])).toBe('')
})

test('a refusal names its parameters in any wording', () => {
  const refusal = (Message: string, Spans?: unknown) => () =>
    resultOf({
      status: 200,
      fields: { Response: { RequestId: '1', Error: { Code: 'OperationDenied', Message, Spans } } },
    })
  const needsAcceptance = (refused: () => unknown) => {
    try {
      return refused()
    } catch (error) {
      return error instanceof ApiError && error.hasParameter('AcceptLoss')
    }
  }
  expect(needsAcceptance(refusal('Give it up.', [{ Kind: 'parameter', Start: 0, End: 10, Value: 'AcceptLoss' }]))).toBe(
    true,
  )
  expect(needsAcceptance(refusal('The snapshot AcceptLoss is damaged.'))).toBe(false)
})

test('members with a stale status are not counted as down', () => {
  expect(isUnobserved(members('Unknown', 'Stopped'))).toBe(true)
  expect(isUnobserved(members('Running', 'Stopped'))).toBe(false)
})

describe('labels match the Rust sources', () => {
  const found = (file: string, pattern: RegExp) => {
    const source = readFileSync(new URL(`../../crates/${file}`, import.meta.url), 'utf8')
    const all = [...source.matchAll(pattern)].map((match) => match.slice(1) as [string, string, string])
    expect(all.length, file).toBeGreaterThan(20)
    return all
  }

  test('for conditions', () => {
    for (const [kind, english, chinese] of found(
      'core/src/report/condition/kind.rs',
      /^ {4}(\w+) \{\n.*\n +trouble: "(.*)" \/ "(.*)",/gm,
    )) {
      expect([problemTitle(en, kind), problemTitle(zh, kind)]).toEqual([capitalized(english), chinese])
      expect(zh.word('condition', kind)).not.toBe(kind)
    }
  })

  test('for tasks and steps', () => {
    for (const [name, title] of found('cli/src/titles.rs', /"(\w+)" => "(.*)",$/gm))
      expect([en.word('task', name), en.word('step', name)]).toContain(title)
  })

  test('for events', () => {
    for (const [kind] of found('core/src/report/event.rs', /^ {4}(?!Info,|Warning,|Error,)([A-Z]\w+),$/gm))
      expect(zh.word('event', kind)).not.toBe(kind)
  })
})
