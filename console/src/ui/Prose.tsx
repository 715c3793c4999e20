import { splitCode } from './inlineCode'

/** Renders the inline code in a message from the server or a translation. Not for text that a user wrote. */
export function Prose({ text }: { text: string | null | undefined }) {
  return splitCode(text ?? '').map((part, index) =>
    index % 2 === 0 ? (
      part
    ) : (
      // biome-ignore lint/suspicious/noArrayIndexKey: the parts have no state, and only their position identifies them
      <code key={index} className="inline-code">
        {part || '""'}
      </code>
    ),
  )
}
