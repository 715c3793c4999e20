// Creates an instance from a snapshot file of another etcd cluster.

import { Link } from '@tanstack/react-router'
import { type FormEvent, useEffect, useId, useRef, useState } from 'react'
import { useRead, useRefresh } from '../../api/queries'
import { NetworkError } from '../../api/reply'
import { useSubnets, vpcsOf } from '../../api/subnets'
import type { EtcdImport, ImportEtcdSnapshotResponse } from '../../api/types'
import { importSnapshot } from '../../api/upload'
import { useT } from '../../i18n'
import { Dialog } from '../../ui/Dialog'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Select } from '../../ui/Select'
import { Failure } from '../../ui/States'
import { Button } from '../../ui/td'
import { given } from '../../ui/useForm'
import { visible } from '../keys/value'
import { bytes } from './backups'

const SIZES = ['1', '3', '5', '7', '9'].map((size) => ({ value: size, label: size }))

export function ImportSnapshot({ onClose }: { onClose: () => void }) {
  const t = useT()
  const id = useId()
  const refresh = useRefresh()
  const versions = useRead('DescribeEtcdAvailableVersions', {}, { staleTime: 60_000 }).data?.Versions ?? []
  const vpcs = vpcsOf(useSubnets())
  const [file, setFile] = useState<File>()
  const [name, setName] = useState('')
  const [size, setSize] = useState('3')
  const [version, setVersion] = useState('')
  const [vpc, setVpc] = useState('')
  const [sent, setSent] = useState<number>()
  const [error, setError] = useState<unknown>()
  const [result, setResult] = useState<ImportEtcdSnapshotResponse>()
  const upload = useRef<AbortController>(null)
  useEffect(() => () => upload.current?.abort(), [])
  const busy = sent !== undefined
  // Once the server has the whole file, it creates the instance even if the browser hangs up.
  const canStop = busy && sent < (file?.size ?? 0)
  const isStopped = error !== undefined && error === upload.current?.signal.reason

  const submit = async (event: FormEvent) => {
    event.preventDefault()
    if (!file || busy) return
    upload.current = new AbortController()
    setError(undefined)
    setSent(0)
    try {
      const target = { Name: name.trim(), Size: Number(size), ...given({ EtcdVersion: version, VpcId: vpc }) }
      setResult(await importSnapshot(file, target, setSent, upload.current.signal))
      void refresh()
    } catch (failure) {
      setError(failure)
    } finally {
      setSent(undefined)
    }
  }

  if (result?.InstanceId && result.Imported) {
    return <Imported id={result.InstanceId} imported={result.Imported} onClose={onClose} />
  }
  return (
    <Dialog
      title={t('import.title')}
      dismiss="cancel"
      busy={busy}
      onStop={canStop ? () => upload.current?.abort() : undefined}
      onClose={onClose}
      footer={
        <Button type="submit" form={id} theme="primary" loading={busy} disabled={!file || !name.trim()}>
          {t('import.submit')}
        </Button>
      }
    >
      <form id={id} className="stack" noValidate onSubmit={submit}>
        <Field label={t('import.file')} hint={<Prose text={t('import.fileHint')} />} required>
          {(control) => (
            <input {...control} type="file" disabled={busy} onChange={(event) => setFile(event.target.files?.[0])} />
          )}
        </Field>
        <Field label={t('snapshots.newName')} required>
          {(control) => <Input {...control} value={name} onChange={setName} maxLength={60} disabled={busy} />}
        </Field>
        <div className="row">
          <Field label={t('form.size')}>
            {(control) => <Select {...control} value={size} onChange={setSize} choices={SIZES} disabled={busy} />}
          </Field>
          <Field label={t('column.version')}>
            {(control) => (
              <Select
                {...control}
                value={version}
                onChange={setVersion}
                disabled={busy}
                choices={[
                  { value: '', label: t('import.sameVersion') },
                  ...versions.flatMap(({ Version }) => (Version ? [{ value: Version, label: Version }] : [])),
                ]}
              />
            )}
          </Field>
          {vpcs.length > 1 && (
            <Field label={t('column.vpc')}>
              {(control) => (
                <Select
                  {...control}
                  value={vpc || vpcs[0]}
                  onChange={setVpc}
                  disabled={busy}
                  choices={vpcs.map((one) => ({ value: one, label: one }))}
                />
              )}
            </Field>
          )}
        </div>
        {busy && file && (
          <Field label={t('import.progress', { sent: bytes(sent), total: bytes(file.size) })}>
            {(control) => <progress id={control.id} value={sent} max={file.size} />}
          </Field>
        )}
        {isStopped && <Alert theme="info" role="status" message={t('import.stopped')} />}
        {error !== undefined && !isStopped && <Failure error={error} />}
        {error instanceof NetworkError && error.isOutcomeUnknown && error.status !== undefined && (
          <Alert theme="info" message={<Prose text={t('import.proxy')} />} />
        )}
      </form>
    </Dialog>
  )
}

function Imported({ id, imported, onClose }: { id: string; imported: EtcdImport; onClose: () => void }) {
  const t = useT()
  const facts = {
    keys: imported.Keys ?? '–',
    size: bytes(imported.Size),
    revision: String(imported.Revision),
    version: imported.EtcdVersion,
  }
  return (
    <Dialog
      title={t('import.title')}
      onClose={onClose}
      footer={
        <Link to="/instances/$id" params={{ id }} className="button-link">
          {t('import.open')}
        </Link>
      }
    >
      <div className="stack">
        <Alert theme="success" role="status" message={t('import.done', facts)} />
        {imported.FilesLeftOutCount ? (
          <Alert
            theme="warning"
            message={t('import.leftOut', {
              count: imported.FilesLeftOutCount,
              files: visible(imported.FilesLeftOut?.join(', ') ?? ''),
            })}
          />
        ) : null}
        {imported.Warnings.map(({ Code, Message }) => (
          <Alert key={Code} theme="warning" message={<Prose text={Message} />} />
        ))}
      </div>
    </Dialog>
  )
}
