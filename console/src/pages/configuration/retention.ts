/** The API's value for a typed amount of history. `all` is the CLI's word for no compaction, which is an empty text. */
export function retentionOf(typed: string): string {
  const word = typed.trim().toLowerCase()
  return word === 'all' ? '' : word
}
