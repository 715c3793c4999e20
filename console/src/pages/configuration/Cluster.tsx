// The number, version, limits and placement of the members.

import { useState } from 'react'
import { isChanging as isUnderWay } from '../../api/queries'
import { useSubnets } from '../../api/subnets'
import { isSameMinor } from '../../api/versions'
import { useDraft } from '../../drafts'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Select } from '../../ui/Select'
import { SIZES } from '../create/request'
import { DiscardV2 } from '../external/DiscardV2'
import { runningVersion } from '../runningVersion'
import { SubnetChoice } from '../SubnetChoice'
import { type Config, Editor, Setting, type State, useConfigSubject } from './Setting'
import { VersionField } from './VersionField'

export function Size({ instance, config }: State) {
  const t = useT()
  const count = instance.Members?.length ?? 0
  const desired = config?.Size ?? count
  return (
    <Setting
      needs="ResizeEtcdInstance"
      title={t('resize.title')}
      value={t(count === 1 ? 'resize.one' : 'resize.members', { count })}
      note={desired !== count && t('resize.desired', { count: desired })}
      action={t('resize.submit')}
      editor={<SizeEditor current={desired} />}
    />
  )
}

function SizeEditor({ current }: { current: number }) {
  const t = useT()
  const [size, setSize] = useDraft('size', current)
  const choices = SIZES.map((value) => ({
    value: String(value),
    label: value === current ? t('form.current', { value }) : String(value),
  }))
  return (
    <Editor
      action="ResizeEtcdInstance"
      request={{ Size: size }}
      hint={t('resize.hint')}
      submit={t('resize.submit')}
      disabled={size === current}
    >
      {(form) => (
        <>
          <Field label={t('form.size')} problem={form.problem('Size')}>
            {(control) => (
              <Select
                {...control}
                value={String(size)}
                onChange={(value) => setSize(Number(value))}
                choices={choices}
              />
            )}
          </Field>
          {size === 1 && current > 1 && <Alert theme="warning" message={t('resize.alone')} />}
        </>
      )}
    </Editor>
  )
}

export function Version({ instance, config }: State) {
  const t = useT()
  const version = instance.Version
  const running = runningVersion(instance)
  const isChanging = running !== version && isUnderWay(instance.Status)
  const isNewest = config !== undefined && !config.DefaultUpgradeVersion
  const targets = config?.UpgradeVersions ?? []
  const proposed = config?.DefaultUpgradeVersion
  return (
    <Setting
      needs="UpgradeEtcdInstance"
      title={t('upgrade.title')}
      value={running}
      note={isChanging ? t('upgrade.desired', { version }) : isNewest && t('upgrade.newest', { version })}
      action={t('upgrade.submit')}
      editor={proposed && <VersionEditor version={version} targets={targets} proposed={proposed} />}
    />
  )
}

function VersionEditor({ version, targets, proposed }: { version: string; targets: string[]; proposed: string }) {
  const t = useT()
  const [chosen, choose] = useDraft('upgrade', proposed)
  const [discardsV2, setDiscardsV2] = useState(false)
  return (
    <Editor
      action="UpgradeEtcdInstance"
      request={{ EtcdVersion: chosen, DiscardV2Data: discardsV2 }}
      hint={t('upgrade.hint')}
      submit={t('upgrade.submit')}
    >
      {() => (
        <>
          <VersionField label={t('upgrade.to', { version })} versions={targets} value={chosen} onChange={choose} />
          {!isSameMinor(version, chosen) && <Alert theme="info" message={t('upgrade.newMinor')} />}
          <DiscardV2 checked={discardsV2} onChange={setDiscardsV2} />
        </>
      )}
    </Editor>
  )
}

const AMOUNTS = ['CpuRequest', 'CpuLimit', 'MemoryRequest', 'MemoryLimit'] as const
const LABELS = {
  CpuRequest: 'machines.CpuRequest',
  CpuLimit: 'machines.CpuLimit',
  MemoryRequest: 'machines.MemoryRequest',
  MemoryLimit: 'machines.MemoryLimit',
} as const

export function Machines({ config }: State) {
  const t = useT()
  const set = AMOUNTS.filter((name) => config?.Resources?.[name])
  const shown = set.map((name) => `${t(LABELS[name])} ${config?.Resources?.[name]}`).join(' · ')
  const value = config && (shown || t('machines.none'))
  return (
    <Setting
      needs="ModifyEtcdConfiguration"
      title={t('machines.title')}
      value={value}
      editor={config && <MachinesEditor config={config} />}
    />
  )
}

function MachinesEditor({ config }: { config: Config }) {
  const t = useT()
  const [amounts, setAmounts] = useDraft('resources', config.Resources ?? {})
  const given = AMOUNTS.map((name) => [name, amounts[name]?.trim() || undefined] as const)
  const unchanged = given.every(([name, amount]) => amount === (config.Resources?.[name] ?? undefined))
  const subject = useConfigSubject(config, (one) => one.Resources ?? {}, setAmounts)
  return (
    <Editor
      action="ModifyEtcdConfiguration"
      request={{ Resources: Object.fromEntries(given) }}
      subject={subject}
      hint={t('machines.hint')}
      disabled={unchanged}
    >
      {(form) =>
        [AMOUNTS.slice(0, 2), AMOUNTS.slice(2)].map((names) => (
          <div className="row" key={names[0]}>
            {names.map((name) => (
              <Field key={name} label={t(LABELS[name])} problem={form.problem(`Resources.${name}`)}>
                {(control) => (
                  <Input
                    {...control}
                    value={amounts[name] ?? ''}
                    onChange={(amount) => setAmounts({ ...amounts, [name]: amount })}
                  />
                )}
              </Field>
            ))}
          </div>
        ))
      }
    </Editor>
  )
}

export function Subnets({ instance, config }: State) {
  const t = useT()
  return (
    <Setting
      needs="ModifyEtcdAttribute"
      title={t('subnets.title')}
      value={config?.SubnetIds.map((id) => <div key={id}>{id}</div>)}
      editor={config && <SubnetsEditor vpc={instance.VpcId} config={config} />}
    />
  )
}

function SubnetsEditor({ vpc, config }: { vpc: string; config: Config }) {
  const t = useT()
  const current = config.SubnetIds
  const subnets = useSubnets().filter((subnet) => subnet.VpcId === vpc)
  const [chosen, choose] = useDraft('subnets', current)
  const unchanged = chosen.toSorted().join() === current.toSorted().join()
  const subject = useConfigSubject(config, (one) => one.SubnetIds, choose)
  return (
    <Editor
      action="ModifyEtcdAttribute"
      request={{ SubnetIds: chosen }}
      subject={subject}
      hint={t('subnets.hint')}
      submit={t('subnets.submit')}
      disabled={chosen.length === 0 || unchanged}
    >
      {(form) => (
        <SubnetChoice subnets={subnets} value={chosen} onChange={choose} problem={form.problem('SubnetIds')} />
      )}
    </Editor>
  )
}
