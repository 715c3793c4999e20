// The part of the restore dialog that chooses the data.

import { type ReactNode, useId, useState } from 'react'
import { ApiError } from '../../api/client'
import { useT } from '../../i18n'
import { Field, Group } from '../../ui/Field'
import { Prose } from '../../ui/Prose'
import { Select } from '../../ui/Select'
import { Failure } from '../../ui/States'
import { Checkbox } from '../../ui/td'
import { MomentFields } from '../archive/MomentFields'
import { type Moment, parametersOf } from '../archive/moment'
import { useBackups } from '../snapshots/backups'
import { Omissions } from './NewestData'
import { labelOf, type Point, type Source, sourceOf, useRefreshedRecovery } from './recovery'

/** The data that is chosen when the dialog opens: a snapshot's name or a point. The default is the newest data. */
export type Preset = string | Point | undefined

interface Option {
  key: string
  title: string
  detail?: ReactNode
  /** Shown while the option is chosen. */
  fields?: ReactNode
  /** Absent while the option is incomplete. */
  source: Source | undefined
}

interface Choice {
  source: Source | undefined
  fields: ReactNode
  /** Takes a refused restore. The server may know of a loss that the dialog does not show. */
  onRefusal: (error: unknown) => void
}

export function useSourceChoice(id: string, preset: Preset): Choice {
  const t = useT()
  const group = useId()
  const { recovery, error, isPending, retry } = useRefreshedRecovery(id)
  const point = typeof preset === 'object' && preset.Source !== 'snapshot' ? preset : undefined
  const named = typeof preset === 'string' ? preset : point ? undefined : preset?.SnapshotName
  const [chosen, setChosen] = useState(point ? 'point' : named ? 'snapshot' : 'newest')
  const [snapshot, setSnapshot] = useState(named ?? '')
  const [moment, setMoment] = useState<Moment>({ kind: 'Time', text: '' })
  const [accepts, setAccepts] = useState(false)
  const [wasRefused, setWasRefused] = useState(false)

  const asks = recovery?.NeedsAcceptLoss || wasRefused
  const isServing = recovery?.State === 'serving'
  const hasNothing = recovery !== undefined && !recovery.Newest && !isServing
  const isReady = !isPending && !hasNothing && (accepts || !asks)
  const describeNewest = () => {
    if (isPending) return <span role="status">{t('restore.checking')}</span>
    if (!recovery) return t('restore.serverChooses')
    return (
      <>
        <span data-newest={id}>
          {recovery.Newest ? labelOf(t, recovery.Newest) : <Prose text={recovery.Summary} />}
        </span>
        {isServing && <span className="option-detail"> {t('restore.whileServing')}</span>}
      </>
    )
  }
  const latest = (source: Source) => ({
    fields: asks && !hasNothing && (
      <Checkbox checked={accepts} disabled={isPending} onChange={setAccepts}>
        {t('restore.acceptLoss')}
      </Checkbox>
    ),
    source: isReady ? { ...source, ...(asks ? { AcceptLoss: true } : {}) } : undefined,
  })
  const isUnknown = !recovery && !isPending
  const options: Option[] = [
    {
      key: 'newest',
      title: t(isUnknown ? 'restore.latest' : 'backups.newest'),
      detail: describeNewest(),
      ...latest({ Latest: true }),
    },
    ...(recovery?.Alternatives ?? []).map((other) => ({
      key: `${other.SnapshotName}/${other.Timeline}/${other.Index}`,
      title: t('restore.alternative'),
      detail: [labelOf(t, other), other.Timeline && t('backups.timelineId', { id: other.Timeline })]
        .filter(Boolean)
        .join(' · '),
      source: sourceOf(other),
    })),
  ]
  if (point)
    options.push({ key: 'point', title: t('restore.chosen'), detail: labelOf(t, point), source: sourceOf(point) })
  if (named || recovery?.Snapshots.length !== 0) {
    options.push({
      key: 'snapshot',
      title: t('restore.snapshot'),
      fields: <SnapshotField id={id} known={recovery?.Snapshots} value={snapshot} onChange={setSnapshot} />,
      source: snapshot ? { SnapshotName: snapshot } : undefined,
    })
  }
  if (recovery?.Ranges.length !== 0) {
    const PointInTime = parametersOf(moment)
    options.push({
      key: 'moment',
      title: t(point ? 'restore.otherMoment' : 'restore.moment'),
      fields: <MomentFields kinds={['Time', 'Revision', 'BeforeDeleteOf']} value={moment} onChange={setMoment} />,
      source: PointInTime && { PointInTime },
    })
  }

  const fields = (
    <>
      {error && <Failure error={error} retry={() => void retry()} />}
      <Omissions omissions={recovery?.Omissions} />
      <Group label={t('restore.data')}>
        {options.map((option) => (
          <div key={option.key} className="option">
            <label>
              <input type="radio" name={group} checked={option.key === chosen} onChange={() => setChosen(option.key)} />
              <span>
                {option.title}
                {option.detail && <span className="option-detail hint"> {option.detail}</span>}
              </span>
            </label>
            {option.key === chosen && option.fields && <div className="option-fields">{option.fields}</div>}
          </div>
        ))}
      </Group>
    </>
  )
  const onRefusal = (failure: unknown) => {
    if (!(failure instanceof ApiError && failure.hasParameter('AcceptLoss'))) return
    setWasRefused(true)
    setAccepts(false)
    void retry()
  }
  return { source: options.find(({ key }) => key === chosen)?.source, fields, onRefusal }
}

interface SnapshotProps {
  id: string
  /** The restorable snapshots. Without them, the field offers all stored ones. */
  known: Point[] | undefined
  value: string
  onChange: (name: string) => void
}

function SnapshotField({ id, known, value, onChange }: SnapshotProps) {
  const t = useT()
  const stored = useBackups(id, known === undefined).data?.snapshots ?? []
  const plain = (name: string) => ({ value: name, label: name })
  const choices =
    known?.map((point) => ({ value: point.SnapshotName ?? '', label: labelOf(t, point) })) ??
    stored.filter(({ State }) => State === 'done').map(({ Name }) => plain(Name))
  if (!value) choices.unshift({ value: '', label: t('restore.chooseSnapshot') })
  else if (!choices.some((choice) => choice.value === value)) choices.unshift(plain(value))
  return (
    <Field label={t('column.snapshot')}>
      {(control) => <Select {...control} value={value} onChange={onChange} choices={choices} />}
    </Field>
  )
}
