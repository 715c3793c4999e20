// The last lines of a member's log, kept up to date.

import { useState } from 'react'
import { useRead } from '../../api/queries'
import { useT } from '../../i18n'
import { Input } from '../../ui/Input'
import { Select } from '../../ui/Select'
import { Empty, Failure, Waiting } from '../../ui/States'
import { useShownInstance } from './context'

const LINES = 300

export function Logs() {
  const t = useT()
  const { InstanceId, Members } = useShownInstance()
  const members = Members ?? []
  // One that is unwell is what a person came for.
  const [chosen, choose] = useState(members.find((member) => member.Status !== 'Running')?.Name)
  const [words, setWords] = useState('')
  const Member = (members.find((member) => member.Name === chosen) ?? members[0])?.Name ?? ''
  const log = useRead('DescribeEtcdMemberLog', { InstanceId, Member, Limit: LINES }, { enabled: Member !== '', interval: 3000 })
  if (!Member) return <Empty title={t('topology.none')} />
  const lines = log.data?.Lines.filter((line) => line.toLowerCase().includes(words.toLowerCase()))
  return (
    <>
      <div className="filters">
        <Select
          aria-label={t('logs.member')}
          value={Member}
          onChange={choose}
          choices={members.map(({ Name }) => ({ value: Name, label: Name }))}
        />
        <Input type="search" aria-label={t('logs.filter')} placeholder={t('logs.filter')} value={words} onChange={setWords} />
      </div>
      {log.isPending && <Waiting />}
      {log.error && <Failure error={log.error} retry={() => void log.refetch()} />}
      {lines && (
        <div className="card log" role="region" aria-label={t('logs.title')} tabIndex={0}>
          <pre className="mono">{lines.join('\n') || t('logs.none')}</pre>
        </div>
      )}
    </>
  )
}
