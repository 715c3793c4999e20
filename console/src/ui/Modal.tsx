// The browser's own modal dialog, which keeps the focus inside and gives it back. Pages use `Dialog`.

import { type FormEvent, type ReactNode, useEffectEvent, useId, useLayoutEffect, useRef } from 'react'

interface Props {
  title: string
  /** Called for Escape and for a click outside. The dialog stays open until it is unmounted. */
  onDismiss: () => void
  onInput?: (event: FormEvent) => void
  footer: ReactNode
  wide?: boolean
  children: ReactNode
}

/** In the order of the page, in which a question follows its dialog. */
const openDialogs = () => [...document.querySelectorAll<HTMLDialogElement>('dialog[open]')]

export function Modal({ title, onDismiss, onInput, footer, wide = false, children }: Props) {
  const element = useRef<HTMLDialogElement>(null)
  const heading = useId()

  // A browser closes the dialog at a repeated Escape, even if that is refused. The listener is on the document, because
  // the focus leaves the dialog when the focused button is disabled.
  const onKeyDown = useEffectEvent((event: KeyboardEvent) => {
    if (event.key !== 'Escape' || event.isComposing) return
    if (openDialogs().at(-1) !== element.current) return

    event.preventDefault()
    event.stopImmediatePropagation()
    if (!event.repeat) onDismiss()
  })

  useLayoutEffect(() => {
    const dialog = element.current
    const listener = (event: KeyboardEvent) => onKeyDown(event)
    dialog?.showModal()
    document.addEventListener('keydown', listener)
    return () => {
      document.removeEventListener('keydown', listener)
      // The focus goes back only if the dialog is closed before it leaves the page, and after its question.
      const open = openDialogs()
      if (dialog?.open) for (const one of open.slice(open.indexOf(dialog)).reverse()) one.close()
    }
  }, [])

  return (
    <dialog
      ref={element}
      className={wide ? 'dialog dialog-wide' : 'dialog'}
      aria-labelledby={heading}
      onInput={onInput}
      onCancel={(event) => {
        // A file input has this event too, when its picker is dismissed.
        if (event.target !== element.current) return
        event.preventDefault()
        onDismiss()
      }}
      onClose={() => {
        if (element.current?.open === false) element.current.showModal()
      }}
      onMouseDown={(event) => {
        if (event.target !== element.current) return
        // The click must not take the focus from a question that `onDismiss` opens.
        event.preventDefault()
        onDismiss()
      }}
    >
      <div className="dialog-body">
        <h2 id={heading}>{title}</h2>
        {children}
      </div>
      <div className="dialog-footer">{footer}</div>
    </dialog>
  )
}
