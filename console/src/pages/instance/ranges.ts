// How far back charts go. Beyond two hours, the server has one point for each five minutes.

export const RANGES = [
  { name: '15m', seconds: 900, words: 'metrics.15m' },
  { name: '1h', seconds: 3600, words: 'metrics.1h' },
  { name: '2h', seconds: 7200, words: 'metrics.2h' },
  { name: '24h', seconds: 86_400, words: 'metrics.24h' },
  { name: '7d', seconds: 604_800, words: 'metrics.7d' },
] as const

export type Range = (typeof RANGES)[number]

/** The range of that name; the shortest where there is none such. */
export function rangeOf(name: string | undefined): Range {
  return RANGES.find((range) => range.name === name) ?? RANGES[0]
}
