// The changed lines of a value, with a few lines around them.

import { useMemo } from 'react'
import type { EtcdValue } from '../../api/types'
import { useT } from '../../i18n'
import { visible } from '../keys/value'
import { diff, linesOf } from './diff'

const CONTEXT = 3
const MOST_LINES = 2000

type Value = EtcdValue | null | undefined

export function Difference({ before, after }: { before: Value; after: Value }) {
  const t = useT()
  const lines = useMemo(() => diff(linesOf(before), linesOf(after)), [before, after])
  const isNearChange = (at: number) =>
    lines.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).some(({ sign }) => sign !== ' ')
  const shown = lines.map((line, at) => ({ ...line, at })).filter(({ at }) => isNearChange(at))
  const isMissing = [before, after].some((value) => value && typeof value.Content !== 'string')
  const isCut = before?.Truncated || after?.Truncated || shown.length > MOST_LINES
  return (
    <div className="difference">
      {isMissing && <p className="quiet">{t('history.noValue')}</p>}
      {isCut && <p className="quiet">{t('history.cut')}</p>}
      {!isMissing && !isCut && shown.length === 0 && <p className="quiet">{t('history.same')}</p>}
      {shown.slice(0, MOST_LINES).map(({ sign, text, at }) => (
        <div key={at} className="mono small" data-sign={sign}>
          {at > 0 && !isNearChange(at - 1) && '⋯\n'}
          {`${sign} ${text.split('\t').map(visible).join('\t')}`}
        </div>
      ))}
    </div>
  )
}
