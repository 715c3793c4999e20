import { Alert } from './Notice'
import { Prose } from './Prose'

/** Warnings from the server. */
export function Warnings({ texts }: { texts: string[] | null | undefined }) {
  return texts?.map((text) => <Alert key={text} theme="warning" message={<Prose text={text} />} />)
}
