// A field for a duration, with a choice of its unit.

import { type ReactNode, useState } from 'react'
import type { Problem } from '../api/validate'
import { type Translate, useT } from '../i18n'
import { type Duration, durationOf, secondsOf, UNITS, type Unit } from './duration'
import { Field } from './Field'
import { Input } from './Input'
import { Select } from './Select'

interface Props {
  label: string
  hint?: ReactNode
  problem?: Problem | undefined
  /** Empty if the server's default applies. */
  seconds: string
  onChange: (seconds: string) => void
}

export function DurationField({ label, hint, problem, seconds, onChange }: Props) {
  const t = useT()
  const [typed, setTyped] = useState(() => durationOf(seconds))
  const duration = secondsOf(typed) === seconds ? typed : durationOf(seconds)
  const change = (next: Duration) => {
    setTyped(next)
    onChange(secondsOf(next))
  }
  return (
    <Field label={label} hint={hint} problem={problem && withUnits(t, problem)}>
      {(control) => (
        <div className="duration">
          <Input
            {...control}
            inputMode="decimal"
            value={duration.amount}
            onChange={(amount) => change({ ...duration, amount })}
          />
          <Select
            aria-label={t('unit.label')}
            value={duration.unit}
            onChange={(unit) => change({ ...duration, unit: unit as Unit })}
            choices={(Object.keys(UNITS) as Unit[]).map((unit) => ({ value: unit, label: t(`unit.${unit}`) }))}
          />
        </div>
      )}
    </Field>
  )
}

/** The schema's limits are in seconds. */
function withUnits(t: Translate, problem: Problem): Problem {
  if (problem.rule === 'type') return { ...problem, rule: 'number' }
  if (problem.rule !== 'range') return problem
  const words = (limit: 'min' | 'max') => {
    const { amount, unit } = durationOf(String(problem.values[limit]))
    return Number(amount).toLocaleString(t.language, { style: 'unit', unit: unit.slice(0, -1), unitDisplay: 'long' })
  }
  return { ...problem, rule: 'duration', values: { min: words('min'), max: words('max') } }
}
