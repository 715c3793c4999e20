// The changed lines of a value, with a few lines around them.

import { useMemo, useState } from 'react'
import type { EtcdValue } from '../../api/types'
import { useT } from '../../i18n'
import { Faithful, ObjectNotes, yamlOf } from '../keys/StoredValue'
import { diff, linesOf } from './diff'

const CONTEXT = 3
const MOST_LINES = 2000

type Value = EtcdValue | null | undefined

function readable(value: Value, isRevealed: boolean): string[] {
  if (value?.Object?.EncryptedWith) return []
  return yamlOf(value?.Object, isRevealed)?.replace(/\n$/, '').split('\n') ?? linesOf(value)
}

export function Difference({ before, after }: { before: Value; after: Value }) {
  const t = useT()
  const [isRevealed, setRevealed] = useState(false)
  const lines = useMemo(
    () => diff(readable(before, isRevealed), readable(after, isRevealed)),
    [before, after, isRevealed],
  )
  const isNearChange = (at: number) =>
    lines.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).some(({ sign }) => sign !== ' ')
  const shown = lines.map((line, at) => ({ ...line, at })).filter(({ at }) => isNearChange(at))
  const isMissing = [before, after].some((value) => value && typeof value.Content !== 'string')
  const isCut =
    [before, after].some((value) => (value?.Object?.Yaml ? value.Object : value)?.Truncated) ||
    shown.length > MOST_LINES
  const isSame = before?.Content === after?.Content && !before?.Truncated
  return (
    <div className="difference">
      <ObjectNotes objects={[before?.Object, after?.Object]} isRevealed={isRevealed} onReveal={setRevealed} />
      {isMissing && <p className="quiet">{t('history.noValue')}</p>}
      {isCut && <p className="quiet">{t('history.cut')}</p>}
      {!isMissing && !isCut && shown.length === 0 && (
        <p className="quiet">{t(isSame ? 'history.same' : 'keys.hiddenChange')}</p>
      )}
      {shown.slice(0, MOST_LINES).map(({ sign, text, at }) => (
        <div key={at} className="mono small" data-sign={sign}>
          {at > 0 && !isNearChange(at - 1) && '⋯\n'}
          {`${sign} `}
          <Faithful text={text} />
        </div>
      ))}
    </div>
  )
}
