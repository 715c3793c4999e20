// Decides, for every dialog, what happens at Cancel, Escape, a click outside, the Back button and the closing of the tab.
//
// - While a request is under way (`busy`), the dialog cannot be left, because leaving would not cancel the request.
// - While work can be stopped (`onStop`), only the Stop button stops it. The dialog stays open to show the result.
// - If typed input or a secret would be lost, the user is asked first.

import { useBlocker } from '@tanstack/react-router'
import { type FormEvent, type ReactNode, useEffect, useState } from 'react'
import { hasChangedInput } from '../drafts'
import { useT } from '../i18n'
import { currentSession } from '../session'
import { Modal } from './Modal'
import { Button } from './td'

/** The fields whose content is too little work to ask about: choices, and the name that confirms a deletion. */
const EFFORTLESS = 'select, [type=checkbox], [type=radio], [data-confirmation]'

const QUESTIONS = {
  input: { title: 'discard.title', hint: 'discard.hint', keep: 'discard.keep', confirm: 'discard.confirm' },
  secret: { title: 'secret.title', hint: 'secret.hint', keep: 'secret.keep', confirm: 'secret.confirm' },
} as const

interface Props {
  title: string
  onClose: () => void
  children: ReactNode
  /** The text of the button that closes the dialog. */
  dismiss?: 'cancel' | 'close'
  /** The other buttons. */
  footer?: ReactNode
  wide?: boolean
  /** A request is under way that cannot be cancelled. */
  busy?: boolean
  /** Present while work is under way that can be stopped. */
  onStop?: () => void
  /** Whether there is unsaved input. By default, there is once the user has typed or has chosen a file. */
  isChanged?: boolean
  /** The dialog shows a secret for the only time, and the user has not saved it. */
  hasSecret?: boolean
}

export function Dialog(props: Props) {
  const { title, onClose, children, dismiss = 'close', footer, wide, busy = false, onStop, isChanged, hasSecret } = props
  const t = useT()
  const [hasTyped, onInput] = useTyping()
  const [isAsking, setAsking] = useState(false)
  const [wasRefused, setRefused] = useState(false)

  const isWorking = busy || onStop !== undefined
  const hasInput = isChanged ?? hasTyped
  const hasUnsaved = hasSecret || hasInput
  if (wasRefused && !isWorking) setRefused(false)

  const navigation = useBlocker({
    shouldBlockFn: ({ action, current, next }) => {
      // A dialog may open another page itself, when its request is accepted.
      const isOwn = isWorking && (action === 'PUSH' || action === 'REPLACE')
      return !isOwn && current.pathname !== next.pathname && currentSession() !== undefined
    },
    disabled: !isWorking && !hasUnsaved,
    withResolver: true,
  })
  useEffect(() => {
    if (!isWorking || navigation.status !== 'blocked') return
    navigation.reset()
    setRefused(true)
  }, [isWorking, navigation])

  const leave = () => {
    if (isWorking) setRefused(true)
    else if (hasUnsaved) setAsking(true)
    else onClose()
  }
  const keep = () => {
    setAsking(false)
    navigation.reset?.()
  }
  const discard = () => {
    navigation.proceed?.()
    onClose()
  }

  const buttons = (
    <>
      <span className="dialog-refusal quiet small" aria-live="polite">
        {wasRefused && t(onStop ? 'dialog.working' : 'dialog.busy')}
      </span>
      {onStop ? (
        <StopButton onStop={onStop} />
      ) : (
        <Button variant="outline" disabled={busy} onClick={leave} data-testid="dismiss">
          {t(dismiss === 'cancel' ? 'common.cancel' : 'common.close')}
        </Button>
      )}
      {footer}
    </>
  )
  const hasQuestion = !isWorking && (isAsking || navigation.status === 'blocked')
  return (
    <>
      <Modal title={title} wide={wide} footer={buttons} onDismiss={leave} onInput={onInput}>
        {children}
      </Modal>
      {hasQuestion && <Question about={hasSecret ? 'secret' : 'input'} onKeep={keep} onDiscard={discard} />}
    </>
  )
}

/** Returns whether the user has typed in the dialog, and the handler of its input events. */
function useTyping(): [boolean, (event: FormEvent) => void] {
  const [hasTyped, setTyped] = useState(false)

  // A dialog may open with the input of an earlier session.
  useEffect(() => {
    if (hasChangedInput()) setTyped(true)
  }, [])

  const onInput = ({ target }: FormEvent) => {
    if (target instanceof Element && !target.matches(EFFORTLESS)) setTyped(true)
  }
  return [hasTyped, onInput]
}

/** The work may first finish the request that it has sent. */
function StopButton({ onStop }: { onStop: () => void }) {
  const t = useT()
  const [isStopping, setStopping] = useState(false)
  const stop = () => {
    setStopping(true)
    onStop()
  }
  return (
    <Button variant="outline" disabled={isStopping} onClick={stop} data-testid="stop">
      {t(isStopping ? 'dialog.stopping' : 'dialog.stop')}
    </Button>
  )
}

interface QuestionProps {
  about: keyof typeof QUESTIONS
  onKeep: () => void
  onDiscard: () => void
}

function Question({ about, onKeep, onDiscard }: QuestionProps) {
  const t = useT()
  const texts = QUESTIONS[about]
  const footer = (
    <>
      <Button variant="outline" onClick={onKeep}>
        {t(texts.keep)}
      </Button>
      <Button theme="danger" onClick={onDiscard} data-testid="discard">
        {t(texts.confirm)}
      </Button>
    </>
  )
  return (
    <Modal title={t(texts.title)} footer={footer} onDismiss={onKeep}>
      <p>{t(texts.hint)}</p>
    </Modal>
  )
}
