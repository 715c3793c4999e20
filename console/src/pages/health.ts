// How problems are worded on the page. The titles match those of the CLI and the server.

import type { EtcdCondition, EtcdMember, EtcdTextSpan } from '../api/types'
import type { Translate } from '../i18n'

/** States the problem of a failing condition. `members` are those of its instance. */
export function problemTitle(t: Translate, type: string, members: EtcdMember[] = []): string {
  const all = members.length
  const down = members.filter(({ Status }) => Status === 'Stopped' || Status === 'Unhealthy').length
  // The survivor of a lost quorum is `Unhealthy` too, and is not down.
  const maySurvive = all > 1 && down === all && members.some(({ Status }) => Status === 'Unhealthy')
  if (type === 'MembersHealthy' && maySurvive) return t('problem.noneServes')
  if (type === 'MembersHealthy' && down > 1) return t('problem.members', { down, all })
  if (type === 'MembersHealthy' && down === 1) return t(all === 1 ? 'problem.onlyMember' : 'problem.oneMember', { all })
  const title = t.word('problem', type)
  return title === type ? t('problem.other', { type }) : title
}

/** Returns a text from the server as the start of a sentence. The names etcd and cetcd stay in lower case. */
export function capitalized(text: string): string {
  return /^c?etcd/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1)
}

/** Puts each fact of a reason on its own line, and leaves out one that only repeats `title`. */
export function reasonLines(of: { Reason: string; ReasonSpans?: EtcdTextSpan[] | null }, title = ''): string {
  // Spans count code points, and a string's indexes do not.
  const letters = Array.from(capitalized(of.Reason))
  const facts = of.ReasonSpans?.filter(({ Kind }) => Kind === 'sentence') ?? []
  if (facts.length === 0) return letters.join('')

  const part = (start: number, end?: number) => letters.slice(start, end).join('')
  const lines = facts.map(({ Start, End }, index) =>
    part(Start, End) === title ? '' : part(Start, facts[index + 1]?.Start).trimEnd(),
  )
  return lines.filter(Boolean).join('\n')
}

/** Returns the advice of a condition without its remark for callers of the API. */
export function adviceOf({ Advice, NextStep }: Pick<EtcdCondition, 'Advice' | 'NextStep'>): string {
  const remark = NextStep?.Spans?.find(({ Kind }) => Kind === 'remark')
  if (!remark) return Advice

  const isKept = (_letter: string, at: number) => at < remark.Start || at >= remark.End
  return Array.from(Advice).filter(isKept).join('')
}

/** Whether the members' statuses are too old to count. The server then reports running members as `Unknown`. */
export function isUnobserved(members: EtcdMember[]): boolean {
  return members.some(({ Status }) => Status === 'Unknown')
}
