// The dialogs that delete, export and import a folder of keys.

import { useQuery } from '@tanstack/react-query'
import { useEffect, useRef, useState } from 'react'
import { basisOf, isReplaced } from '../../api/basis'
import { call } from '../../api/client'
import { useChange, useRefresh } from '../../api/queries'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { download } from '../../ui/Copy'
import { Dialog } from '../../ui/Dialog'
import { Field } from '../../ui/Field'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Failure, Waiting } from '../../ui/States'
import { Table } from '../../ui/Table'
import { Button } from '../../ui/td'
import { useShownInstance } from '../instance/context'
import { decodeFile, fromFile, Refusal, toFile } from './file'
import { printed, printedKey } from './names'
import { batches, compare, confirm, FILE_BYTES, isWrite, readFolder, type Step, write } from './transfer'
import { encoded } from './value'

const MOST_ROWS = 100
/** A dialog reads once when it opens, so that it acts on what it showed. Refreshes of the page skip static queries. */
const ONCE = { gcTime: 0, retry: false, staleTime: 'static' } as const

interface Props {
  prefix: string
  onClose: () => void
}

function Problem({ error }: { error: unknown }) {
  const t = useT()
  if (!(error instanceof Refusal)) return <Failure error={error} />
  const { key, ...values } = error.values
  return (
    <Alert
      theme="error"
      role="alert"
      message={
        <>
          <Prose text={t(error.text, values)} /> <span className="mono wrap">{key}</span>
        </>
      }
    />
  )
}

export function DeleteFolder({ prefix, onClose }: Props) {
  const t = useT()
  const change = useChange()
  const { InstanceId } = useShownInstance()
  const found = useQuery({
    ...ONCE,
    queryKey: ['folder count', InstanceId, prefix],
    queryFn: ({ signal }) => call('DescribeEtcdKeys', { InstanceId, Prefix: prefix, Limit: 1 }, signal),
  })
  const remove = async () => {
    try {
      await change('DeleteEtcdKey', {
        InstanceId,
        Key: encoded(prefix),
        AsPrefix: true,
        ModRevision: found.data?.Revision,
        BasedOn: found.data && basisOf(found.data.Branch, found.data.Revision),
      })
    } catch (error) {
      await found.refetch()
      throw error
    }
  }
  return (
    <Confirm
      title={t('folder.deleteTitle')}
      action={t('folder.deleteTitle')}
      name={printed(prefix)}
      danger
      disabled={!found.data}
      onConfirm={remove}
      onClose={onClose}
    >
      {found.isPending && <Waiting />}
      {found.error && <Failure error={found.error} />}
      {found.data && (
        <p className="wrap">{t('folder.deleteHint', { count: found.data.Count, prefix: printed(prefix) })}</p>
      )}
    </Confirm>
  )
}

export function ExportFolder({ prefix, onClose }: Props) {
  const t = useT()
  const { InstanceId, Name } = useShownInstance()
  const { data, error, isPending } = useQuery({
    ...ONCE,
    queryKey: ['folder export', InstanceId, prefix],
    queryFn: ({ signal }) => readFolder(InstanceId, prefix, signal),
  })
  const save = () => {
    const name = `${Name}-${prefix}-keys`.replace(/[^\p{L}\p{N}]+/gu, '-').slice(0, 100)
    download(`${name}.json`, new Blob([toFile(data ?? [], prefix)], { type: 'application/json' }))
    onClose()
  }
  return (
    <Dialog
      title={t('folder.exportTitle')}
      dismiss="cancel"
      onClose={onClose}
      footer={
        <Button theme="primary" disabled={!data} onClick={save}>
          {t('folder.download')}
        </Button>
      }
    >
      <div className="stack">
        {prefix && <p className="mono wrap">{printed(prefix)}</p>}
        {isPending && <Waiting />}
        {error && <Problem error={error} />}
        {data && (
          <p>
            <Prose text={t('folder.exportHint', { count: data.length })} />
          </p>
        )}
      </div>
    </Dialog>
  )
}

export function ImportKeys({ onClose }: Pick<Props, 'onClose'>) {
  const t = useT()
  const refresh = useRefresh()
  const { InstanceId: id } = useShownInstance()
  const running = useRef<AbortController>(undefined)
  useEffect(() => () => running.current?.abort(), [])
  const [steps, setSteps] = useState<Step[]>()
  const [written, setWritten] = useState<number>()
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<unknown>()
  const run = async (work: (signal: AbortSignal) => Promise<void>) => {
    running.current = new AbortController()
    setBusy(true)
    setError(undefined)
    await work(running.current.signal).catch(setError)
    setBusy(false)
  }
  const preview = (file: File | undefined) =>
    run(async (signal) => {
      setSteps(undefined)
      setWritten(undefined)
      if (!file) return
      if (file.size > FILE_BYTES) throw new Refusal('folder.largeFile')
      setSteps(await compare(id, fromFile(decodeFile(new Uint8Array(await file.arrayBuffer()))), signal))
    })
  const writes = steps?.filter(isWrite) ?? []
  const apply = async () => {
    await run(async (signal) => {
      setWritten(0)
      let reached = 0
      for (const batch of batches(writes)) {
        const { changed, revision } = await write(id, batch, reached, signal)
        reached = revision
        setWritten((count = 0) => count + batch.length - changed.length)
        setSteps((all) => all?.map((one) => (changed.includes(one) ? { ...one, verdict: 'changed' } : one)))
      }
      await confirm(id, writes, reached, signal)
    })
    void refresh()
  }
  const isInterrupted = error !== undefined && written !== undefined
  const isStopped = error !== undefined && error === running.current?.signal.reason
  // The keys are compared again, because a write without a reply may have been made.
  const previewRest = () =>
    run(async (signal) => {
      setSteps(await compare(id, steps ?? [], signal))
      setWritten(undefined)
    })
  const count = (verdict: Step['verdict']) => steps?.filter((step) => step.verdict === verdict).length ?? 0
  const skipped = steps?.filter((step) => !isWrite(step) && step.verdict !== 'unchanged') ?? []
  const rows = [...skipped, ...writes]
  const figures = {
    create: count('create'),
    update: count('update'),
    unchanged: count('unchanged'),
    skip: skipped.length,
  }
  return (
    <Dialog
      wide
      title={t('folder.importTitle')}
      isChanged={written === undefined && writes.length > 0}
      onStop={busy && written !== undefined ? () => running.current?.abort() : undefined}
      onClose={onClose}
      footer={
        isInterrupted ? (
          <Button key="rest" theme="primary" onClick={previewRest}>
            {t('folder.rest')}
          </Button>
        ) : (
          <Button
            theme="primary"
            loading={busy}
            disabled={written !== undefined || writes.length === 0}
            onClick={apply}
          >
            {t('folder.write')}
          </Button>
        )
      }
    >
      <div className="stack">
        <Field label={t('folder.file')} hint={<Prose text={t('folder.importHint')} />}>
          {(control) => (
            <input
              {...control}
              type="file"
              disabled={busy}
              // Lets the same file be chosen again, for a new preview.
              onClick={(event) => {
                event.currentTarget.value = ''
              }}
              onChange={(event) => preview(event.target.files?.[0])}
            />
          )}
        </Field>
        {error !== undefined && !isStopped && <Problem error={error} />}
        {isInterrupted && (
          <Alert
            theme="warning"
            role="alert"
            message={t(isReplaced(error) ? 'folder.replaced' : 'folder.interrupted')}
          />
        )}
        {steps && !isReplaced(error) && (
          <Alert
            role="status"
            theme={
              skipped.length > 0 ? 'warning' : written === writes.length && !busy && !isInterrupted ? 'success' : 'info'
            }
            message={
              written === undefined
                ? t('folder.previewed', figures)
                : t('folder.written', { ...figures, count: written, total: writes.length + count('changed') })
            }
          />
        )}
        {rows.length > 0 && (
          <Table
            rows={rows.slice(0, MOST_ROWS)}
            id={(step) => step.key}
            columns={[
              { title: t('keys.key'), className: 'mono wrap', cell: (step) => printedKey(step.key) },
              { title: t('history.change'), cell: (step) => t.word('importing', step.verdict) },
            ]}
          />
        )}
        {rows.length > MOST_ROWS && (
          <p className="quiet">{t('load.first', { count: MOST_ROWS, total: rows.length })}</p>
        )}
      </div>
    </Dialog>
  )
}
