// Guesses the syntax of a value. The guess only decides its colours.

export type Syntax = 'json' | 'yaml'

export interface Token {
  from: number
  to: number
  kind: string
}

/** The start of an object or a list, but not the `[section]` of an INI file. */
const JSON_START = /^\s*(\{|\[\s*([[\]{"\d-]|true\b|false\b|null\b|$))/
const YAML_LINE = /^(---|-|[\w./"'-]+:)(\s|$)/

/** Also recognizes a text that is incomplete, as it is during an edit. */
export function syntaxOf(text: string): Syntax | undefined {
  if (JSON_START.test(text)) return 'json'
  const first = text.split('\n').find((line) => !/^\s*(#|$)/.test(line))
  return YAML_LINE.test(first?.trimStart() ?? '') ? 'yaml' : undefined
}
