// The text of the search box, and the parameters of the address that it stands for.

export interface Query {
  prefix?: string | undefined
  /** Empty, and not absent, if the text ends with its `*`. */
  contains?: string | undefined
}

/** The text before the first `*` starts a key's name, and the text after it is anywhere in the name. */
export function parseQuery(text: string): Query {
  const star = text.indexOf('*')
  if (star < 0) return { prefix: text || undefined, contains: undefined }
  return { prefix: text.slice(0, star) || undefined, contains: text.slice(star + 1) }
}

export function formatQuery({ prefix = '', contains }: Query): string {
  return contains === undefined ? prefix : `${prefix}*${contains}`
}
