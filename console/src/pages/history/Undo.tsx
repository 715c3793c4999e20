// Puts keys back as they were, after a preview.

import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import { useMounted } from '../../api/repeat'
import type { EtcdKeyUndo } from '../../api/types'
import { useT } from '../../i18n'
import { Dialog } from '../../ui/Dialog'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Failure } from '../../ui/States'
import { Table, useDisclosure } from '../../ui/Table'
import { Button, Checkbox } from '../../ui/td'
import { MomentFields } from '../archive/MomentFields'
import { type Moment, parametersOf } from '../archive/moment'
import { apply, type Preview, preview, type Totals } from './batches'
import { Difference } from './Difference'

export interface UndoTarget {
  /** The key or prefix, escaped. */
  key: string
  isPrefix: boolean
  moment: Moment
  /** The timeline of the moment's revision. */
  timeline?: string
}

export function Undo({ id, target, onClose }: { id: string; target: UndoTarget; onClose: () => void }) {
  const t = useT()
  const queries = useQueryClient()
  const isMounted = useMounted()
  const [draft, setDraft] = useState({ ...target, keepNew: false, dropLeases: false })
  const [previewed, setPreviewed] = useState<Preview>()
  const [applied, setApplied] = useState<Totals>()
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState<unknown>()
  const edit = (change: Partial<typeof draft>) => {
    // The form must keep describing the requests that are running.
    if (busy) return
    setDraft({ ...draft, ...change })
    setPreviewed(undefined)
    setApplied(undefined)
  }
  async function run<T>(batches: AsyncGenerator<T>, show: (totals: T) => void) {
    setBusy(true)
    setError(undefined)
    try {
      for await (const totals of batches) {
        if (!isMounted.current) break
        show(totals)
      }
    } catch (failure) {
      setError(failure)
    }
    setBusy(false)
  }
  const moment = parametersOf(draft.moment)
  const showPreview = () => {
    edit({})
    const scope = { InstanceId: id, [draft.isPrefix ? 'Prefix' : 'Key']: draft.key, Timeline: draft.timeline }
    void run(preview({ ...scope, ...moment, KeepNew: draft.keepNew, DropLeases: draft.dropLeases }), setPreviewed)
  }
  const putBack = async () => {
    if (previewed) await run(apply(previewed.request), setApplied)
    await queries.invalidateQueries()
  }
  const canApply = !busy && previewed?.isComplete && previewed.count > 0 && !applied?.isComplete
  const totals = applied ?? previewed
  const figures = totals && { count: totals.count, deleted: totals.deleted, skipped: totals.skipped }
  return (
    <Dialog
      wide
      title={t('undo.title')}
      onClose={onClose}
      footer={
        <>
          <Button variant="outline" onClick={onClose}>
            {t('common.close')}
          </Button>
          <Button variant="outline" disabled={busy || !moment || !draft.key} onClick={showPreview}>
            {t('undo.preview')}
          </Button>
          <Button theme="danger" disabled={!canApply} onClick={() => void putBack()}>
            {t('undo.apply')}
          </Button>
        </>
      }
    >
      <div className="stack">
        <p className="quiet">{t('undo.hint')}</p>
        <Field label={t('undo.key')}>
          {(control) => (
            <Input
              {...control}
              className="mono"
              value={draft.key}
              onChange={(key) => edit({ key })}
              spellCheck={false}
            />
          )}
        </Field>
        <MomentFields
          kinds={['Time', 'Revision']}
          value={draft.moment}
          onChange={(next) => edit({ moment: next, timeline: undefined })}
        />
        <div className="choices">
          <Checkbox checked={draft.isPrefix} onChange={(isPrefix) => edit({ isPrefix })}>
            {t('undo.prefix')}
          </Checkbox>
          <Checkbox checked={draft.keepNew} onChange={(keepNew) => edit({ keepNew })}>
            {t('undo.keepNew')}
          </Checkbox>
          <Checkbox checked={draft.dropLeases} onChange={(dropLeases) => edit({ dropLeases })}>
            {t('undo.dropLeases')}
          </Checkbox>
        </div>
        {busy && <p role="status">{t('undo.busy')}</p>}
        {error !== undefined && <Failure error={error} />}
        {error !== undefined && canApply && <p>{t('undo.interrupted')}</p>}
        {totals && (totals.isComplete || totals.count > 0) && (
          <Alert
            role="status"
            theme={totals.skipped > 0 ? 'warning' : applied?.isComplete ? 'success' : 'info'}
            message={t(applied ? 'undo.applied' : 'undo.previewed', figures)}
          />
        )}
        {totals && <Changes rows={totals.rows} total={totals.skipped + (applied ? 0 : totals.count)} />}
      </div>
    </Dialog>
  )
}

function Changes({ rows, total }: { rows: EtcdKeyUndo[]; total: number }) {
  const t = useT()
  const { isOpen, disclose } = useDisclosure()
  // Long keys are cut, so their names may be equal.
  const idOf = (row: EtcdKeyUndo) => `undo-${rows.indexOf(row)}`
  if (rows.length === 0) return null
  return (
    <>
      <Table
        rows={rows}
        id={idOf}
        below={(row) => isOpen(idOf(row)) && <Difference before={row.Current} after={row.Wanted} />}
        columns={[
          { title: t('keys.key'), className: 'mono wrap', cell: (row) => disclose(idOf(row), row.Key) },
          {
            title: t('history.change'),
            cell: (row) => (row.SkipReason ? t.word('skipped', row.SkipReason) : t.word('undoing', row.Operation)),
          },
        ]}
      />
      {total > rows.length && <p className="quiet">{t('load.first', { count: rows.length, total })}</p>}
    </>
  )
}
