// Puts keys back as they were, after a preview.

import { type ReactNode, useEffect, useRef, useState } from 'react'
import { useRefresh } from '../../api/queries'
import { useMounted } from '../../api/repeat'
import type {
  DescribeEtcdUndoRequest,
  EtcdChange,
  EtcdKeyUndo,
  EtcdReadProgress,
  EtcdUndoSummary,
} from '../../api/types'
import { useT } from '../../i18n'
import { Code } from '../../ui/Copy'
import { Dialog } from '../../ui/Dialog'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Failure } from '../../ui/States'
import { Table, useDisclosure } from '../../ui/Table'
import { ExactTime } from '../../ui/Time'
import { Button, Checkbox, RowButton } from '../../ui/td'
import { Warnings } from '../../ui/Warnings'
import { MomentFields } from '../archive/MomentFields'
import { type Moment, parametersOf } from '../archive/moment'
import { type Applied, apply, type Preview, preview } from './batches'
import { Difference } from './Difference'
import { describeAction, describePlan, describeResult } from './plan'
import { ReadProgress } from './ReadProgress'

export interface UndoTarget {
  /** The key or prefix, escaped. */
  key: string
  isPrefix: boolean
  moment: Moment
  /** The timeline of the moment's revision. */
  timeline?: string
}

/** The reasons that no checkbox overrides. */
const FINAL = ['lease-gone', 'changed', 'too-large', 'excluded']

/** The state of one preview and its undo. */
function useUndo() {
  const refresh = useRefresh()
  const isMounted = useMounted()
  const [previewed, setPreviewed] = useState<Preview>()
  const [applied, setApplied] = useState<Applied>()
  const [busy, setBusy] = useState(false)
  const [progress, setProgress] = useState<EtcdReadProgress>()
  const [error, setError] = useState<unknown>()
  const [isWriting, setWriting] = useState(false)
  const isStopping = useRef(false)
  async function run<T>(batches: AsyncGenerator<T>, show: (totals: T) => void) {
    isStopping.current = false
    setBusy(true)
    setError(undefined)
    try {
      for await (const totals of batches) {
        if (!isMounted.current) break
        show(totals)
        if (isStopping.current) break
      }
    } catch (failure) {
      setError(failure)
    }
    setBusy(false)
    setProgress(undefined)
  }
  const reset = () => {
    setPreviewed(undefined)
    setApplied(undefined)
  }
  const show = (request: DescribeEtcdUndoRequest) => {
    reset()
    void run(preview({ ...request, Order: 'dependencies' }, setProgress), setPreviewed)
  }
  const putBack = async () => {
    setWriting(true)
    if (previewed) await run(apply(previewed), setApplied)
    setWriting(false)
    void refresh()
  }
  const stop = () => {
    isStopping.current = true
  }
  return { previewed, applied, busy, progress, error, reset, show, putBack, stop: isWriting ? stop : undefined }
}

type State = ReturnType<typeof useUndo>

export function Undo({ id, target, onClose }: { id: string; target: UndoTarget; onClose: () => void }) {
  const t = useT()
  const undo = useUndo()
  const [draft, setDraft] = useState({ ...target, keepNew: false, dropLeases: false, onlyDeleted: false, snapshot: '' })
  const edit = (change: Partial<typeof draft>) => {
    // The form must keep describing the requests that are running.
    if (undo.busy) return
    setDraft({ ...draft, ...change })
    undo.reset()
  }
  const moment = parametersOf(draft.moment)
  const snapshot = draft.snapshot.trim()
  const hasTarget = draft.moment.text ? !!moment : draft.onlyDeleted || !!snapshot
  const request = {
    InstanceId: id,
    [draft.isPrefix ? 'Prefix' : 'Key']: draft.key,
    ...moment,
    ...(snapshot ? { SnapshotName: snapshot } : { Timeline: draft.timeline }),
    KeepNew: draft.keepNew,
    DropLeases: draft.dropLeases,
    OnlyDeleted: draft.onlyDeleted,
  }
  return (
    <Frame
      title={t('undo.title')}
      undo={undo}
      request={hasTarget && draft.key ? request : undefined}
      writable
      onClose={onClose}
    >
      <p className="quiet">{t('undo.hint')}</p>
      <Field label={t('undo.key')}>
        {(control) => (
          <Input {...control} className="mono" value={draft.key} onChange={(key) => edit({ key })} spellCheck={false} />
        )}
      </Field>
      <MomentFields
        kinds={['Time', 'Revision']}
        value={draft.moment}
        onChange={(next) => edit({ moment: next, timeline: undefined })}
      />
      <Field label={t('undo.snapshot')} hint={t('undo.snapshotHint')}>
        {(control) => (
          <Input {...control} value={draft.snapshot} onChange={(name) => edit({ snapshot: name })} spellCheck={false} />
        )}
      </Field>
      <div className="choices">
        <Checkbox checked={draft.isPrefix} onChange={(isPrefix) => edit({ isPrefix })}>
          {t('undo.prefix')}
        </Checkbox>
        <Checkbox checked={draft.onlyDeleted} onChange={(onlyDeleted) => edit({ onlyDeleted })}>
          {t('undo.onlyDeleted')}
        </Checkbox>
        <Checkbox checked={draft.keepNew} onChange={(keepNew) => edit({ keepNew })}>
          {t('undo.keepNew')}
        </Checkbox>
        <Checkbox checked={draft.dropLeases} onChange={(dropLeases) => edit({ dropLeases })}>
          {t('undo.dropLeases')}
        </Checkbox>
      </div>
    </Frame>
  )
}

interface ChangeProps {
  id: string
  change: EtcdChange
  writable: boolean
  onClose: () => void
}

/** Opens with the preview of one change. */
export function UndoChange({ id, change, writable, onClose }: ChangeProps) {
  const t = useT()
  const undo = useUndo()
  const request = { InstanceId: id, ChangeIds: [change.Id], Timeline: change.Timeline }
  // biome-ignore lint/correctness/useExhaustiveDependencies: the first preview is requested once
  useEffect(() => undo.show(request), [])
  return (
    <Frame
      title={t('changes.undo', { id: change.Id })}
      undo={undo}
      request={request}
      note={t('changes.hint')}
      writable={writable}
      onClose={onClose}
    >
      <p className="wrap">{t('changes.original', { summary: change.Summary })}</p>
    </Frame>
  )
}

interface FrameProps {
  title: string
  undo: State
  /** Absent while the form is incomplete. */
  request: DescribeEtcdUndoRequest | undefined
  /** Shown below the plan of a preview. */
  note?: string
  writable: boolean
  onClose: () => void
  children: ReactNode
}

function Frame({ title, undo, request, note, writable, onClose, children }: FrameProps) {
  const t = useT()
  const { previewed, applied, busy, error } = undo
  const canApply = !busy && !!previewed?.count && !previewed.summary.LacksRoom && !applied?.isComplete
  const totals = applied ?? previewed
  const groups = previewed?.summary.Groups ?? []
  const outcome = applied ? describeResult(t, groups, applied) : previewed && describePlan(t, groups)
  const summary = applied?.last ?? previewed?.summary
  const isUnfinished = !!summary?.RemainingCount || !!applied?.removed
  const reverse = () => {
    if (!previewed) return
    const { PreviewRevision, ...same } = previewed.request
    undo.show({ ...same, Reverse: same.Reverse ? undefined : PreviewRevision })
  }
  return (
    <Dialog
      wide
      title={title}
      isChanged={applied ? false : undefined}
      onStop={undo.stop}
      onClose={onClose}
      footer={
        <>
          {applied?.isComplete && applied.count > 0 && (
            <Button variant="outline" onClick={reverse}>
              {t('undo.reverse')}
            </Button>
          )}
          <Button variant="outline" disabled={busy || !request} onClick={() => request && undo.show(request)}>
            {t('undo.preview')}
          </Button>
          {writable && (
            <Button theme="danger" disabled={!canApply} onClick={() => void undo.putBack()}>
              {describeAction(t, groups)}
            </Button>
          )}
        </>
      }
    >
      <div className="stack">
        {children}
        {busy && <p role="status">{t('undo.busy')}</p>}
        {undo.progress && <ReadProgress progress={undo.progress} />}
        {error !== undefined && <Failure error={error} />}
        {(error !== undefined || applied) && canApply && (
          <Alert theme="warning" role="alert" message={t('undo.interrupted')} />
        )}
        {totals && (
          <Alert
            role="status"
            theme={totals.skipped > 0 || isUnfinished ? 'warning' : applied?.isComplete ? 'success' : 'info'}
            message={
              <>
                <div className="strong">{outcome}</div>
                {!applied && totals.count > 0 && note}
              </>
            }
          />
        )}
        {applied?.removed === 0 && <p>{t('undo.stayed')}</p>}
        {!!applied?.removed && (
          <Alert
            theme="error"
            message={t(applied.isContested ? 'undo.contested' : 'undo.removed', { count: applied.removed })}
          />
        )}
        {summary && <Remaining summary={summary} />}
        {previewed && !applied && <Kinds preview={previewed} show={undo.show} />}
        {previewed && <Warnings texts={previewed.summary.Notes} />}
        {totals && <Changes rows={totals.rows} total={totals.skipped + (applied ? 0 : totals.count)} />}
      </div>
    </Dialog>
  )
}

/** The damage that the undo does not repair, and the commands that do. */
function Remaining({ summary }: { summary: EtcdUndoSummary }) {
  const t = useT()
  const names = summary.Remaining.join(', ')
  return (
    <>
      {summary.RemainingCount > 0 && (
        <Alert theme="warning" message={t('undo.remaining', { count: summary.RemainingCount, names })} />
      )}
      {summary.Commands.map(({ Command, Purpose }) => (
        <div key={Command}>
          <p>{Purpose}</p>
          <Code code={Command} label={Purpose} />
        </div>
      ))}
    </>
  )
}

/** The objects by kind. Leaving out a kind, or overriding a check, gives a new preview. */
function Kinds({ preview: { request, summary }, show }: { preview: Preview; show: State['show'] }) {
  const t = useT()
  const change = (name: 'Exclude' | 'Allow', word: string) => {
    const words = request[name] ?? []
    const toggled = words.includes(word) ? words.filter((one) => one !== word) : [...words, word]
    show({ ...request, PreviewRevision: undefined, [name]: toggled })
  }
  const groups = summary.Groups.filter((group) => group.Kind)
  const reasons = summary.Groups.flatMap(({ SkipReason }) =>
    SkipReason && !FINAL.includes(SkipReason) ? [SkipReason] : [],
  )
  const allowed: string[] = request.Allow ?? []
  type Group = EtcdUndoSummary['Groups'][number]
  return (
    <>
      {summary.SnapshotTime && (
        <p>
          {t('undo.taken')} <ExactTime at={summary.SnapshotTime} />
        </p>
      )}
      {groups.length > 0 && (
        <Table
          rows={groups}
          id={(group: Group) => `kind-${groups.indexOf(group)}`}
          columns={[
            { title: t('undo.kind'), cell: (group) => group.Kind },
            { title: t('undo.count'), cell: (group) => group.Count },
            {
              title: t('history.change'),
              cell: (group) =>
                group.SkipReason ? t.word('skipped', group.SkipReason) : t.word('undoing', group.Operation),
            },
          ]}
          actions={({ Kind, SkipReason }) =>
            (!SkipReason || SkipReason === 'excluded') && (
              <RowButton className="row-link" onClick={() => change('Exclude', Kind ?? '')}>
                {t(SkipReason ? 'undo.include' : 'undo.exclude')}
              </RowButton>
            )
          }
        />
      )}
      {reasons.length + allowed.length > 0 && (
        <details>
          <summary>{t('undo.override')}</summary>
          <div className="choices">
            {[...new Set([...allowed, ...reasons])].map((reason) => (
              <Checkbox key={reason} checked={allowed.includes(reason)} onChange={() => change('Allow', reason)}>
                {t.word('skipped', reason)}
              </Checkbox>
            ))}
          </div>
        </details>
      )}
    </>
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
