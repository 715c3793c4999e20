// A form in a dialog, which closes once what was asked for has been accepted.

import { useId, type ReactNode } from 'react'
import { useMay } from '../api/caller'
import { useT } from '../i18n'
import { Dialog } from './Dialog'
import { Alert } from './Notice'
import { Failure } from './States'
import { Button } from './td'
import type { Form } from './useForm'

interface Props {
  title: string
  form: Form
  submit: string
  disabled?: boolean
  danger?: boolean
  /** Another button, shown before the one that submits. */
  secondary?: ReactNode
  /** Whether there is unsaved input. By default, there is once the user has typed. */
  isChanged?: boolean
  onClose: () => void
  children: ReactNode
}

export function FormDialog(props: Props) {
  const { title, form, submit, disabled = false, danger = false, isChanged, secondary, onClose, children } = props
  const t = useT()
  const id = useId()
  const may = useMay()
  return (
    <Dialog
      title={title}
      dismiss="cancel"
      busy={form.busy}
      isChanged={isChanged}
      onClose={onClose}
      footer={
        <>
          {secondary}
          <Button
            type="submit"
            form={id}
            theme={danger ? 'danger' : 'primary'}
            loading={form.busy}
            disabled={disabled || !may(form.action)}
          >
            {submit}
          </Button>
        </>
      }
    >
      <form
        id={id}
        className="stack"
        noValidate
        onSubmit={async (event) => {
          if (await form.submit(event)) onClose()
        }}
      >
        {children}
        {!may(form.action) && <Alert theme="info" message={t('common.needs', { action: form.action })} />}
        {form.error !== undefined && <Failure error={form.error} />}
      </form>
    </Dialog>
  )
}
