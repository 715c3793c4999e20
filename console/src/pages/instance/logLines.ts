// Splits the lines of etcd's log into time, level and message.

export const LEVELS = ['debug', 'info', 'warning', 'error'] as const
export type Level = (typeof LEVELS)[number]

export interface LogLine {
  /** The line as etcd wrote it. */
  text: string
  /** In the browser's time zone, unless the line gives no zone. */
  time?: string
  level?: Level
  message: string
  /** The other fields of a JSON line. */
  fields: [name: string, value: string][]
}

/** zap's level names, and the letters of etcd 3.3. */
const LEVEL_NAMES: Record<Level, string[]> = {
  debug: ['debug', 'D', 'T'],
  info: ['info', 'I', 'N'],
  warning: ['warn', 'W'],
  error: ['error', 'dpanic', 'panic', 'fatal', 'E', 'C'],
}

/** etcd 3.3 writes `2026-01-02 15:04:05.000000 I | etcdserver: message`. */
const PLAIN = /^(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3})\d* ([A-Z]) \| (.*)$/s

export function parseLine(text: string): LogLine {
  const { ts, level, msg, ...others } = parseObject(text) ?? {}
  if (typeof msg === 'string') {
    const time = timeOf(ts)
    // The error explains the message, so it comes first. The caller only helps etcd's developers.
    const { error, caller, ...rest } = others
    const fields = Object.entries({
      error,
      ...rest,
      ts: time ? undefined : ts,
      level: levelOf(level) ? undefined : level,
      caller,
    })
      .filter(([, value]) => value !== undefined)
      .map(([name, value]): [string, string] => [name, typeof value === 'string' ? value : JSON.stringify(value)])
    return { text, time, level: levelOf(level), message: msg, fields }
  }
  const [, time, letter, message = text] = PLAIN.exec(text) ?? []
  return { text, time, level: /^(panic|fatal error): /.test(text) ? 'error' : levelOf(letter), message, fields: [] }
}

/** A line without a level passes every level filter, because it may be part of a crash's stack trace. */
export function matches(line: LogLine, lowest: Level, search: string): boolean {
  if (line.level && LEVELS.indexOf(line.level) < LEVELS.indexOf(lowest)) return false
  const shown = [line.time, line.message, ...line.fields.map((field) => field.join('='))]
  const haystack = [line.text, ...shown].join('\n').toLowerCase()
  return search
    .toLowerCase()
    .split(/\s+/)
    .every((word) => haystack.includes(word))
}

function parseObject(text: string): Record<string, unknown> | undefined {
  if (!text.startsWith('{')) return undefined
  // JSON.parse would round 64-bit member and lease IDs, so they are quoted first. Strings are matched to skip them.
  const exact = text.replace(/"(?:[^"\\]|\\.)*"?|-?\d[\d.eE+-]*/g, (token) =>
    /^-?\d{16,}$/.test(token) ? `"${token}"` : token,
  )
  try {
    return JSON.parse(exact) as Record<string, unknown>
  } catch {
    return undefined
  }
}

function levelOf(name: unknown): Level | undefined {
  return LEVELS.find((level) => LEVEL_NAMES[level].some((known) => known === name))
}

/** zap writes ISO 8601, or seconds since 1970. */
function timeOf(ts: unknown): string | undefined {
  const date = new Date(
    typeof ts === 'number' ? ts * 1000 : typeof ts === 'string' ? ts.replace(/([+-]\d\d)(\d\d)$/, '$1:$2') : NaN,
  )
  const local = new Date(date.getTime() - date.getTimezoneOffset() * 60_000)
  return Number.isNaN(local.getTime()) ? undefined : local.toISOString().slice(0, -1).replace('T', ' ')
}
