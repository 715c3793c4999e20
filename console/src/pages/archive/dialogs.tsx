// Turning the WAL archive on and off, and verifying it.

import { useQuery } from '@tanstack/react-query'
import { useState } from 'react'
import { call } from '../../api/client'
import { useChange } from '../../api/queries'
import type { DescribeEtcdArchiveResponse } from '../../api/types'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Dialog } from '../../ui/Dialog'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Failure } from '../../ui/States'
import { Button } from '../../ui/td'
import { numberOf, useForm } from '../../ui/useForm'
import { Warnings } from '../../ui/Warnings'

interface Props {
  id: string
  onClose: () => void
}

export function EnableArchive({ id, archive, onClose }: Props & { archive: DescribeEtcdArchiveResponse }) {
  const t = useT()
  const [days, setDays] = useState(String(archive.RetentionDays || 7))
  const [limit, setLimit] = useState(String(archive.MaxSizeMiB || ''))
  const MaxSizeMiB = limit.trim() === '' ? 0 : numberOf(limit)
  const form = useForm('EnableEtcdArchive', { InstanceId: id, RetentionDays: numberOf(days), MaxSizeMiB })
  const cuts = Number(limit) > 0 && Number(limit) * 2 ** 20 < archive.Bytes
  const shortens = archive.Earliest !== '' && Number(days) > 0 && Number(days) < archive.RetentionDays
  const title = t(archive.State === 'disabled' ? 'archive.enable' : 'archive.retention')
  return (
    <FormDialog title={title} form={form} submit={t('form.apply')} danger={shortens || cuts} onClose={onClose}>
      <Field label={t('archive.days')} hint={t('archive.cost')} problem={form.problem('RetentionDays')}>
        {(control) => <Input {...control} value={days} onChange={setDays} inputMode="numeric" autoFocus />}
      </Field>
      <Field label={t('archive.limitField')} hint={t('archive.limitHint')} problem={form.problem('MaxSizeMiB')}>
        {(control) => <Input {...control} value={limit} onChange={setLimit} inputMode="numeric" />}
      </Field>
      {shortens && <Alert theme="warning" role="status" message={t('archive.shortens')} />}
      {cuts && <Alert theme="warning" role="status" message={t('archive.limits')} />}
    </FormDialog>
  )
}

export function DisableArchive({ id, onClose }: Props) {
  const t = useT()
  const change = useChange()
  const title = t('archive.disable')
  return (
    <Confirm
      title={title}
      action={title}
      danger
      onClose={onClose}
      onConfirm={() => change('DisableEtcdArchive', { InstanceId: id })}
    >
      <p>{t('archive.disableHint')}</p>
    </Confirm>
  )
}

export function VerifyArchive({ id, onClose }: Props) {
  const t = useT()
  const [isStarted, setStarted] = useState(false)
  if (isStarted) return <Verification id={id} onClose={onClose} />

  const footer = (
    <Button theme="primary" onClick={() => setStarted(true)}>
      {t('archive.startVerify')}
    </Button>
  )
  return (
    <Dialog title={t('archive.verify')} dismiss="cancel" footer={footer} onClose={onClose}>
      <p>{t('archive.verifyHint')}</p>
    </Dialog>
  )
}

function Verification({ id, onClose }: Props) {
  const t = useT()
  const { data, error, refetch } = useQuery({
    queryKey: ['verify-archive', id],
    queryFn: ({ signal }) => call('VerifyEtcdArchive', { InstanceId: id }, signal),
    refetchInterval: ({ state }) => (state.error || state.data?.Finished ? false : 1000),
    // Another request would download the archive again.
    staleTime: 'static',
    gcTime: 0,
  })
  return (
    <Dialog title={t('archive.verify')} onClose={onClose}>
      <div className="stack">
        {error && <Failure error={error} retry={() => void refetch()} />}
        {!error && (
          <p role="status">
            {data?.Finished
              ? t('archive.verified', { segments: data.Segments, bases: data.Bases, problems: data.Problems.length })
              : t('archive.verifying')}
          </p>
        )}
        <Warnings texts={data?.Problems} />
      </div>
    </Dialog>
  )
}
