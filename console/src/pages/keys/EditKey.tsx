// Writes one key. The request names the revision that the user saw, so that no newer write is lost.

import { useQueryClient } from '@tanstack/react-query'
import { type FormEvent, useDeferredValue, useId, useMemo, useState } from 'react'
import { call } from '../../api/client'
import type { EtcdKey } from '../../api/types'
import type { Problem } from '../../api/validate'
import { useDraft } from '../../drafts'
import { CodeField } from '../../editor/CodeField'
import { useT } from '../../i18n'
import { DurationField } from '../../ui/DurationField'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Button } from '../../ui/td'
import { given, numberOf, useForm } from '../../ui/useForm'
import { useConflict } from '../../ui/useUnchanged'
import { Difference } from '../history/Difference'
import { bytes } from '../snapshots/backups'
import { endingName, withEndingsOf, withLineFeeds } from './lineEndings'
import { printedKey } from './names'
import { brokenJson } from './text'
import { bytesOf, canonicalBase64, encoded } from './value'

interface Props {
  id: string
  /** The key as it was when the dialog was opened. Absent for a new key. */
  seen?: EtcdKey
  onCreated: (key: string) => void
  onClose: () => void
}

export function EditKey({ id, seen: opened, onCreated, onClose }: Props) {
  const t = useT()
  const queries = useQueryClient()
  const [seen, setSeen] = useState(opened)
  const [ttl, setTtl] = useDraft('key ttl', '')
  const [original, encoding] = [seen?.Value ?? '', seen?.ValueEncoding ?? 'utf-8']
  const isBase64 = encoding === 'base64'
  const [name, setName] = useDraft('key name', '')
  const initial = useMemo(() => withLineFeeds(original), [original])
  const [typed, setTyped] = useDraft('key value', initial)
  const [warned, setWarned] = useState<{ typed: string; reason: string }>()
  const value = useMemo(
    () => (isBase64 ? canonicalBase64(typed) : withEndingsOf(original, typed)),
    [isBase64, original, typed],
  )
  const previewed = useDeferredValue(value)
  const request = {
    InstanceId: id,
    Key: seen?.Encoded ?? (name ? encoded(name) : undefined),
    Content: isBase64 || value === undefined ? value : encoded(value),
    ModRevision: seen?.ModRevision ?? 0,
    ...given({ TtlSeconds: numberOf(ttl) }),
  }
  const form = useForm('SetEtcdKey', request, () => !seen && request.Key && onCreated(request.Key))
  // The typed text stays, and the preview compares it with the present value.
  useConflict(form, async () => {
    void queries.invalidateQueries({ predicate: ({ queryKey }) => queryKey[1] !== 'matches' })
    if (!seen) return
    const present = (await call('DescribeEtcdKeys', { InstanceId: id, Key: seen.Encoded })).Keys?.[0]
    if (!present) setSeen({ ...seen, Value: '', ModRevision: 0 })
    else if (!present.Truncated && present.ValueEncoding === seen.ValueEncoding) setSeen(present)
  })

  // Saving JSON that the edit broke takes another button, so that a double click cannot do it.
  const warning = warned?.typed === typed ? warned.reason : undefined
  const submit = async (event?: FormEvent) => {
    const reason = isBase64 ? undefined : brokenJson(original, typed)
    if (reason === undefined) return form.submit(event)
    event?.preventDefault()
    setWarned({ typed, reason })
    return false
  }
  const saveAnyway = async () => {
    if (await form.submit()) onClose()
  }

  const label = t(isBase64 ? 'keys.base64' : 'keys.value')
  const hint = original.includes('\r') ? t('keys.endings', { ending: endingName(original) }) : undefined
  return (
    <FormDialog
      title={seen ? printedKey(seen.Encoded) : t('keys.new')}
      form={{ ...form, submit }}
      submit={t('keys.save')}
      disabled={value === undefined}
      isChanged={typed !== initial || name !== '' || ttl !== ''}
      secondary={
        warning && (
          <Button variant="outline" theme="danger" disabled={form.busy} onClick={saveAnyway}>
            {t('keys.saveAnyway')}
          </Button>
        )
      }
      onClose={onClose}
    >
      {!seen && (
        <div className="row">
          <Field label={t('keys.key')} problem={inBytes(form.problem('Key'), request.Key)} required>
            {(control) => <Input {...control} className="mono" value={name} onChange={setName} spellCheck={false} />}
          </Field>
          <DurationField label={t('keys.ttl')} problem={form.problem('TtlSeconds')} seconds={ttl} onChange={setTtl} />
        </div>
      )}
      <div className="key-editor">
        <Field label={label} hint={hint} problem={inBytes(form.problem('Content'), request.Content)}>
          {(control) => (
            <CodeField
              control={control}
              label={label}
              hint={hint}
              value={typed}
              onChange={setTyped}
              takesFocus={!!seen}
            />
          )}
        </Field>
        {seen && <Preview original={original} edited={previewed} encoding={encoding} />}
      </div>
      {seen !== opened && (
        <Alert
          theme="info"
          role="status"
          message={t(seen?.ModRevision === 0 ? 'keys.deletedMeanwhile' : 'keys.changedMeanwhile')}
        />
      )}
      {warning && <Alert theme="warning" role="alert" message={t('keys.brokenJson', { reason: warning })} />}
    </FormDialog>
  )
}

/** The schema limits the length of the base64 text, which the user never sees. */
function inBytes(problem: Problem | undefined, base64 = ''): Problem | undefined {
  if (problem?.rule !== 'tooLong') return problem
  const { max: characters } = problem.values
  const max = bytes((Number(characters) / 4) * 3)
  return { ...problem, rule: 'tooLarge', values: { size: atob(base64).length, max } }
}

function stored(Content: string, Encoding: string) {
  return { Content, Encoding, Size: bytesOf(Content, Encoding).length, Truncated: false }
}

/** `edited` is undefined while the field has invalid base64. */
function Preview({ original, edited, encoding }: { original: string; edited: string | undefined; encoding: string }) {
  const t = useT()
  const heading = useId()
  const before = useMemo(() => stored(original, encoding), [original, encoding])
  const after = useMemo(() => (edited === undefined ? undefined : stored(edited, encoding)), [edited, encoding])
  return (
    <div className="field">
      <strong id={heading}>{t('keys.preview')}</strong>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it. */}
      <section className="key-preview" aria-labelledby={heading} tabIndex={0}>
        {!after && (
          <p className="problem" role="alert">
            {t('keys.notBase64')}
          </p>
        )}
        {edited === original && <p className="quiet">{t('keys.unchanged')}</p>}
        {after && edited !== original && <Difference before={before} after={after} />}
      </section>
      {after && <div className="hint">{`${bytes(before.Size)} → ${bytes(after.Size)}`}</div>}
    </div>
  )
}
