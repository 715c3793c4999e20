// Options of etcd as lines of NAME=VALUE.

export interface Option {
  Name: string
  Value: string
}

export function toLines(options: Option[]): string[] {
  return options.map(({ Name, Value }) => `${Name}=${Value}`)
}

/** The number of the first line that is not NAME=VALUE, counted from 1. */
export function malformedLine(text: string): number | undefined {
  const index = text.split('\n').findIndex((line) => line.trim() !== '' && line.trim().indexOf('=') < 1)
  return index < 0 ? undefined : index + 1
}

/** The changes that turn `current` into the options in `text`. Undefined if a line is not NAME=VALUE. */
export function optionChanges(current: Option[], text: string): Option[] | undefined {
  if (malformedLine(text) !== undefined) return undefined

  const wanted: Option[] = []
  for (const line of text.split('\n').filter((one) => one.trim())) {
    const at = line.indexOf('=')
    wanted.push({ Name: line.slice(0, at).trim(), Value: line.slice(at + 1).trim() })
  }
  const removed = current.filter(({ Name }) => !wanted.some((one) => one.Name === Name))
  const changed = wanted.filter(({ Name, Value }) => !current.some((one) => one.Name === Name && one.Value === Value))
  return [...removed.map(({ Name }) => ({ Name, Value: '' })), ...changed]
}
