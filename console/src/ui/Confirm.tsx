// What destroys something is confirmed by typing its name.

import { useState, type FormEvent, type ReactNode } from 'react'
import { useT } from '../i18n'
import { Dialog } from './Dialog'
import { Field } from './Field'
import { Failure } from './States'
import { Input } from './Input'
import { Button } from './td'

interface Props {
  title: string
  /** What will be lost. */
  children: ReactNode
  /** What is to be typed; left out where a plain yes is enough. */
  name?: string
  action: string
  danger?: boolean
  /** It cannot be done now, whatever is typed. */
  disabled?: boolean
  onConfirm: () => Promise<unknown>
  /** Present while a preparation is under way that can be stopped. */
  onStop?: () => void
  onClose: () => void
}

export function Confirm(props: Props) {
  const { title, children, name, action, danger = false, disabled = false, onConfirm, onStop, onClose } = props
  const t = useT()
  const [typed, setTyped] = useState('')
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<unknown>()
  const ready = !disabled && (name === undefined || typed.trim() === name.trim())
  const submit = async (event: FormEvent) => {
    event.preventDefault()
    if (!ready || busy) return
    setBusy(true)
    setError(undefined)
    try {
      await onConfirm()
      onClose()
    } catch (failure) {
      setError(failure)
      setBusy(false)
    }
  }
  return (
    <Dialog
      title={title}
      dismiss="cancel"
      busy={busy}
      onStop={onStop}
      onClose={onClose}
      footer={
        <Button
          theme={danger ? 'danger' : 'primary'}
          type="submit"
          form="confirm"
          disabled={!ready}
          loading={busy}
          data-testid="confirm"
        >
          {action}
        </Button>
      }
    >
      <form id="confirm" onSubmit={submit} className="stack">
        {children}
        {name !== undefined && (
          <Field label={t('confirm.type', { name })}>
            {(control) => (
              <Input
                {...control}
                value={typed}
                onChange={setTyped}
                autoComplete="off"
                spellCheck={false}
                autoFocus
                data-confirmation
              />
            )}
          </Field>
        )}
        {error !== undefined && <Failure error={error} />}
      </form>
    </Dialog>
  )
}
