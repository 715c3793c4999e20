// The Configuration tab of an external cluster: its connection, and the operations that its owner can request.

import { useState } from 'react'
import type { ResponseOf } from '../../api/client'
import { useRead } from '../../api/queries'
import type { Etcd } from '../../api/types'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { exactTime } from '../../ui/moments'
import { Select } from '../../ui/Select'
import { Failure, Waiting } from '../../ui/States'
import { given } from '../../ui/useForm'
import { Names, Protection } from '../configuration/General'
import { Editor, Setting, SettingGroup } from '../configuration/Setting'
import { DangerZone } from '../instance/DangerZone'
import { ConnectionFields } from './AttachCluster'
import { AutoDefrag } from './AutoDefrag'
import { NO_CONNECTION, parametersOf } from './external'
import { KeyAccess } from './KeyAccess'
import { MigrationGroup } from './MigrationGroup'

type Attachment = ResponseOf<'DescribeEtcdAttachment'>

export function ExternalConfiguration({ instance }: { instance: Etcd }) {
  const t = useT()
  const read = useRead('DescribeEtcdAttachment', { InstanceId: instance.InstanceId })
  if (read.isPending) return <Waiting />
  const attachment = read.data
  const state = { instance, config: undefined }
  const credentials = [
    attachment?.CertExpiresAt && t('external.certUntil', { date: exactTime(attachment.CertExpiresAt) }),
    attachment?.CaExpiresAt && t('external.caUntil', { date: exactTime(attachment.CaExpiresAt) }),
    attachment?.User && t('external.asUser', { user: attachment.User }),
  ]
  const onRequest = <span className="quiet">{t('external.onRequest')}</span>
  return (
    <div className="stack" key={instance.InstanceId}>
      {read.error && <Failure error={read.error} retry={() => void read.refetch()} />}
      <SettingGroup title={t('configuration.cluster')}>
        <Setting
          needs="ModifyEtcdAttachment"
          title={t('external.connection')}
          value={attachment && <span className="mono pre">{attachment.Endpoints.join('\n')}</span>}
          note={credentials.filter(Boolean).join(' · ')}
          editor={attachment && <ConnectionEditor attachment={attachment} />}
        />
        <KeyAccess attachment={attachment} />
      </SettingGroup>
      <SettingGroup title={t('configuration.maintenance')}>
        <Setting
          needs="CompactEtcdHistory"
          title={t.word('task', 'compact_history')}
          value={onRequest}
          action={t('operate.submit')}
          editor={<Editor action="CompactEtcdHistory" hint={t('external.compactHint')} submit={t('operate.submit')} />}
        />
        <Setting
          needs="DefragmentEtcdMembers"
          title={t.word('task', 'defragment_members')}
          value={onRequest}
          action={t('operate.submit')}
          editor={<DefragmentEditor instance={instance} />}
        />
        <AutoDefrag attachment={attachment} />
        <Setting
          needs="DisarmEtcdAlarm"
          title={t.word('task', 'disarm_alarm')}
          value={onRequest}
          action={t('operate.submit')}
          editor={<DisarmEditor />}
        />
      </SettingGroup>
      <MigrationGroup />
      <SettingGroup title={t('configuration.general')}>
        <Names {...state} />
        <Protection {...state} />
      </SettingGroup>
      <DangerZone />
    </div>
  )
}

function ConnectionEditor({ attachment }: { attachment: Attachment }) {
  const t = useT()
  const [connection, setConnection] = useState({
    ...NO_CONNECTION,
    endpoints: attachment.Endpoints.join('\n'),
    user: attachment.User ?? '',
  })
  const [cluster, setCluster] = useState('same')
  const choices = [
    { value: 'same', label: t('external.sameCluster', { id: attachment.ClusterId }) },
    { value: 'new', label: t('external.newCluster') },
  ]
  const turnedOff = [
    attachment.AllowKeys && t('external.newClusterKeys'),
    attachment.AutoDefrag && t('autoDefrag.newCluster'),
  ]
  const request = { ...parametersOf(connection), AcceptNewCluster: cluster === 'new' }
  return (
    <Editor action="ModifyEtcdAttachment" request={request} hint={t('external.replaceHint')}>
      {(form) => (
        <>
          <ConnectionFields form={form} value={connection} onChange={setConnection} />
          <Field label={t('configuration.cluster')} hint={cluster === 'new' && turnedOff.filter(Boolean).join(' ')}>
            {(control) => <Select {...control} value={cluster} onChange={setCluster} choices={choices} />}
          </Field>
        </>
      )}
    </Editor>
  )
}

function DefragmentEditor({ instance }: { instance: Etcd }) {
  const t = useT()
  const [member, setMember] = useState('')
  const members = [
    { value: '', label: t('operate.all') },
    ...(instance.Members ?? []).map(({ Name }) => ({ value: Name, label: Name })),
  ]
  return (
    <Editor
      action="DefragmentEtcdMembers"
      request={given({ Member: member })}
      hint={t('external.defragmentHint')}
      submit={t('operate.submit')}
    >
      {() => (
        <Field label={t('logs.member')}>
          {(control) => <Select {...control} value={member} onChange={setMember} choices={members} />}
        </Field>
      )}
    </Editor>
  )
}

function DisarmEditor() {
  const t = useT()
  const [alarm, setAlarm] = useState('NOSPACE')
  const alarms = ['NOSPACE', 'CORRUPT'].map((value) => ({ value, label: value }))
  return (
    <Editor
      action="DisarmEtcdAlarm"
      request={{ Alarm: alarm }}
      hint={t('external.disarmHint')}
      submit={t('operate.submit')}
    >
      {() => (
        <Field label={t('external.alarm')}>
          {(control) => <Select {...control} value={alarm} onChange={setAlarm} choices={alarms} />}
        </Field>
      )}
    </Editor>
  )
}
