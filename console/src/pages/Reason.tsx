import { Prose } from '../ui/Prose'
import { isPauseReason } from './health'

/** A reason from the server, with its inline code. The reason of a pause ends with the user's note, which stays as typed. */
export function Reason({ text }: { text: string }) {
  return isPauseReason(text) ? text : <Prose text={text} />
}
