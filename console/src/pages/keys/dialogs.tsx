// Writing and deleting one key. Each names the revision that the person saw, so that no newer write is lost.

import { useState } from 'react'
import { useChange } from '../../api/queries'
import type { EtcdKey } from '../../api/types'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input, Textarea } from '../../ui/Input'
import { useForm } from '../../ui/useForm'
import { printedKey } from './names'
import { editable, encoded } from './value'

interface Props {
  id: string
  /** The key as it was when the dialog was opened; absent for a new one. */
  seen?: EtcdKey
  onClose: () => void
}

export function EditKey({ id, seen, onSaved, onClose }: Props & { onSaved?: (key: string) => void }) {
  const t = useT()
  const { text, isBase64 } = editable(seen?.Value ?? '', seen?.ValueEncoding ?? 'utf-8')
  const [name, setName] = useState('')
  const [value, setValue] = useState(text)
  const request = {
    InstanceId: id,
    Key: seen?.Encoded ?? (name ? encoded(name) : undefined),
    Content: isBase64 ? value.trim() : encoded(value),
    ModRevision: seen?.ModRevision ?? 0,
  }
  const form = useForm('SetEtcdKey', request, () => request.Key && onSaved?.(request.Key))
  return (
    <FormDialog title={seen ? printedKey(seen.Encoded) : t('keys.new')} form={form} submit={t('keys.save')} onClose={onClose}>
      {!seen && (
        <Field label={t('keys.key')} problem={form.problem('Key')} required>
          {(control) => <Input {...control} className="mono" value={name} onChange={setName} spellCheck={false} />}
        </Field>
      )}
      <Field label={t(isBase64 ? 'keys.base64' : 'keys.value')} problem={form.problem('Content')}>
        {(control) => <Textarea {...control} className="mono" rows={12} value={value} onChange={setValue} spellCheck={false} />}
      </Field>
    </FormDialog>
  )
}

export function DeleteKey({ id, seen, onClose }: Required<Props>) {
  const t = useT()
  const change = useChange()
  const remove = () => change('DeleteEtcdKey', { InstanceId: id, Key: seen.Encoded, ModRevision: seen.ModRevision })
  return (
    <Confirm title={t('keys.delete')} action={t('keys.delete')} danger onConfirm={remove} onClose={onClose}>
      <p className="wrap">{t('keys.deleteHint', { key: printedKey(seen.Encoded) })}</p>
    </Confirm>
  )
}
