// Checks a request by the API's schema before it is sent: the same limits as the server's, found while typing.
// Whatever the schema does not state, such as the syntax of a text, is left to the server.

import { resolve, type Node, type Schema } from './schema'

export type Rule =
  | 'required'
  | 'type'
  | 'tooShort'
  | 'tooLong'
  | 'range'
  | 'number'
  | 'duration'
  | 'choice'
  | 'tooFew'
  | 'tooMany'
  | 'tooLarge'
  | 'option'
  | 'control'
  | 'unknown'

/** One thing that is wrong. */
export interface Problem {
  /** Where: `AdvancedSettings.BackupSettings.BackupInterval`, `SubnetIds.0`. */
  path: string
  rule: Rule
  /** Figures for the message. */
  values: Record<string, string | number>
}

/** Required fields in which an empty text is a value. In any other, it means that the user has not filled the field in. */
const MAY_BE_EMPTY = [
  ['SetEtcdKeyRequest', 'Content'],
  ['EtcdAutoCompactionSettings', 'AutoCompactionRetention'],
  ['EtcdOption', 'Value'],
  ['EtcdPermission', 'Key'],
] as const

/** Everything that is wrong with `value` as the definition `name`, `[]` where nothing is. */
export function validate(schema: Schema, name: string, value: unknown): Problem[] {
  const definition = schema.$defs[name]
  const problems: Problem[] = []
  if (definition) check(schema, definition, value, '', problems)
  return problems
}

function check(schema: Schema, node: Node, value: unknown, path: string, problems: Problem[]): void {
  const target = resolve(schema, node)
  const add = (rule: Rule, values: Problem['values'] = {}) => problems.push({ path, rule, values })
  if (value === null && node.anyOf) return
  switch (target.type) {
    case 'object':
      if (!isObject(value)) return void add('type')
      return checkObject(schema, target, value, path, problems)
    case 'array':
      if (!Array.isArray(value)) return void add('type')
      if (value.length < (target.minItems ?? 0)) add('tooFew', { min: target.minItems! })
      if (target.maxItems != null && value.length > target.maxItems) add('tooMany', { max: target.maxItems })
      value.forEach((item, index) => check(schema, target.items ?? {}, item, join(path, String(index)), problems))
      return
    case 'string':
      if (typeof value !== 'string') return void add('type')
      return checkString(target, value, add)
    case 'integer':
      if (typeof value !== 'number' || !Number.isInteger(value)) return void add('type')
      if (target.enum && !target.enum.includes(value)) return void add('choice', { choices: target.enum.join(', ') })
      if (value < (target.minimum ?? -Infinity) || value > (target.maximum ?? Infinity))
        add('range', { min: target.minimum!, max: target.maximum! })
      return
    case 'boolean':
      if (typeof value !== 'boolean') add('type')
  }
}

function checkObject(
  schema: Schema,
  target: Node,
  value: Record<string, unknown>,
  path: string,
  problems: Problem[],
): void {
  for (const name of target.required ?? []) {
    const given = value[name]
    const mayBeEmpty = MAY_BE_EMPTY.some(([definition, field]) => field === name && schema.$defs[definition] === target)
    if (given === undefined || given === null || (given === '' && !mayBeEmpty))
      problems.push({ path: join(path, name), rule: 'required', values: {} })
  }
  for (const [name, given] of Object.entries(value)) {
    const property = target.properties?.[name]
    if (!property) problems.push({ path: join(path, name), rule: 'unknown', values: {} })
    else if (given !== undefined && !(given === '' && target.required?.includes(name)))
      check(schema, property, given, join(path, name), problems)
  }
}

type Add = (rule: Rule, values?: Problem['values']) => void

function checkString(target: Node, value: string, add: Add): void {
  if (target.enum) {
    if (!target.enum.includes(value)) add('choice', { choices: target.enum.join(', ') })
    return
  }
  // The server counts characters, not UTF-16 units.
  const length = [...value].length
  if (length < (target.minLength ?? 0)) add('tooShort', { min: target.minLength! })
  else if (target.maxLength != null && length > target.maxLength) add('tooLong', { max: target.maxLength })
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function join(path: string, name: string): string {
  return path ? `${path}.${name}` : name
}
