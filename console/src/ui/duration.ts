// A duration as an amount of a unit. The API takes seconds.

export const UNITS = { seconds: 1, minutes: 60, hours: 3600, days: 86_400 } as const
export type Unit = keyof typeof UNITS

export interface Duration {
  amount: string
  unit: Unit
}

/** Uses the largest unit that divides the seconds. A text that is not a positive number becomes the amount. */
export function durationOf(seconds: string): Duration {
  const total = /^\d+$/.test(seconds) ? Number(seconds) : 0
  const unit = total > 0 && (Object.keys(UNITS) as Unit[]).findLast((name) => total % UNITS[name] === 0)
  return unit ? { amount: String(total / UNITS[unit]), unit } : { amount: seconds, unit: 'hours' }
}

/** An amount that is not a number is returned as it is, for the form's check to find. */
export function secondsOf({ amount, unit }: Duration): string {
  return /^\d*\.?\d+$/.test(amount.trim()) ? String(Math.round(Number(amount) * UNITS[unit])) : amount
}
