/**
 * Splits a message at its `code spans`: the parts at odd indexes are code. If the backticks do not pair up, one of them
 * belongs to a value that the message quotes, and the message stays in one piece.
 */
export function splitCode(text: string): string[] {
  const parts = text.split('`')
  return parts.length % 2 === 1 ? parts : [text]
}
