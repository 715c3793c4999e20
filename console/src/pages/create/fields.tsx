// The fields of the form that creates an instance. The server's schema validates them.

import { useFeature } from '../../api/features'
import type { NameTaken } from '../../api/instances'
import { hasZones, vpcsOf } from '../../api/subnets'
import type { EtcdSubnet } from '../../api/types'
import type { Problem } from '../../api/validate'
import { useT } from '../../i18n'
import { DurationField } from '../../ui/DurationField'
import { Field } from '../../ui/Field'
import { Input, Textarea } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Select } from '../../ui/Select'
import { Failure } from '../../ui/States'
import { Checkbox } from '../../ui/td'
import { allowsEveryone, parseNetworks } from '../connect/networks'
import { OwnCa } from '../OwnCa'
import { PrometheusChoice } from '../PrometheusChoice'
import { SubnetChoice } from '../SubnetChoice'
import { CLIENT_AUTHS, type ClientAuth, type Draft, SIZES } from './request'

interface Props {
  draft: Draft
  set: (change: Partial<Draft>) => void
  problem: (path: string) => Problem | undefined
}

interface Offered {
  version: string
  installed: boolean
}

export function BasicFields({ draft, set, problem, conflict }: Props & { conflict: NameTaken | undefined }) {
  const t = useT()
  const hasNetworks = useFeature('CustomNetworks')
  const canOpen = useFeature('PublicAddress')
  return (
    <>
      <Field label={t('form.name')} hint={t('create.nameHint')} problem={problem('Name')} required>
        {(control) => <Input {...control} value={draft.name} onChange={(name) => set({ name })} autoFocus />}
      </Field>
      {conflict && <Failure error={conflict} />}
      <Field label={t('form.size')} hint={t('create.sizeHint')} problem={problem('Size')} required>
        {(control) => (
          <Select
            {...control}
            value={String(draft.size)}
            onChange={(size) => set({ size: Number(size) })}
            choices={SIZES.map((size) => ({
              value: String(size),
              label: t('create.survives', { size, lost: Math.floor((size - 1) / 2) }),
            }))}
          />
        )}
      </Field>
      <Field label={t('create.who')} hint={draft.clientAuth === 'certificate' && t('create.whoHint')}>
        {(control) => (
          <Select
            {...control}
            value={draft.networks === undefined ? 'private' : 'networks'}
            onChange={(who) => set({ networks: who === 'private' ? undefined : '' })}
            choices={[
              { value: 'private', label: t(hasNetworks ? 'create.whoVpc' : 'create.whoLocal') },
              { value: 'networks', label: t('create.whoNetworks'), disabled: !canOpen },
            ]}
          />
        )}
      </Field>
      {draft.networks !== undefined && (
        <Field
          label={t('networks.title')}
          hint={<Prose text={t('networks.hint')} />}
          problem={problem('AllowedNetworks')}
          required
        >
          {(control) => (
            <Textarea
              {...control}
              value={draft.networks ?? ''}
              onChange={(networks) => set({ networks })}
              rows={2}
              spellCheck={false}
            />
          )}
        </Field>
      )}
      {allowsEveryone(parseNetworks(draft.networks ?? '')) && (
        <Alert theme="warning" role="status" message={t('networks.everyone')} />
      )}
      {draft.archive !== undefined && (
        <div>
          <Checkbox checked={draft.archive} onChange={(archive) => set({ archive })}>
            {t('create.archive')}
          </Checkbox>
          <p className="quiet">
            {t('create.archiveHint')} {t('archive.cost')}
          </p>
        </div>
      )}
    </>
  )
}

export function ClusterFields({ draft, set, problem, offered }: Props & { offered: Offered[] }) {
  const t = useT()
  return (
    <>
      <Field label={t('column.version')} hint={t('create.versionHint')} problem={problem('EtcdVersion')} required>
        {(control) => (
          <Select
            {...control}
            value={draft.version}
            onChange={(version) => set({ version })}
            choices={offered.map(({ version, installed }) => ({
              value: version,
              label: installed ? version : t('create.downloaded', { version }),
            }))}
          />
        )}
      </Field>
      <Field label={t('form.description')} problem={problem('Description')}>
        {(control) => (
          <Textarea {...control} value={draft.description} onChange={(description) => set({ description })} rows={2} />
        )}
      </Field>
    </>
  )
}

export function NetworkFields({ draft, set, problem, subnets }: Props & { subnets: EtcdSubnet[] }) {
  const t = useT()
  const vpcs = vpcsOf(subnets)
  const inVpc = subnets.filter((subnet) => subnet.VpcId === draft.vpc)
  return (
    <>
      <div className="row">
        {vpcs.length !== 1 && (
          <Field label={t('column.vpc')} problem={problem('VpcId')} required>
            {(control) =>
              vpcs.length > 0 ? (
                <Select
                  {...control}
                  value={draft.vpc}
                  onChange={(vpc) => set({ vpc })}
                  choices={vpcs.map((value) => ({ value, label: value }))}
                />
              ) : (
                <Input {...control} value={draft.vpc} onChange={(vpc) => set({ vpc })} placeholder="vpc-…" />
              )
            }
          </Field>
        )}
        <Field
          label={t('form.serviceSubnet')}
          hint={t('create.serviceSubnetHint')}
          problem={problem('ServiceSubnetId')}
          required
        >
          {(control) =>
            inVpc.length > 0 ? (
              <Select
                {...control}
                value={draft.serviceSubnet}
                onChange={(serviceSubnet) => set({ serviceSubnet })}
                choices={inVpc.map((subnet) => ({
                  value: subnet.SubnetId,
                  label: hasZones(inVpc) ? `${subnet.SubnetId} (${subnet.Zone})` : subnet.SubnetId,
                }))}
              />
            ) : (
              <Input
                {...control}
                value={draft.serviceSubnet}
                onChange={(serviceSubnet) => set({ serviceSubnet })}
                placeholder="subnet-…"
              />
            )
          }
        </Field>
      </div>
      <SubnetChoice
        subnets={inVpc}
        value={draft.subnets}
        onChange={(chosen) => set({ subnets: chosen })}
        problem={problem('SubnetIds')}
      />
    </>
  )
}

function ClientAuthFields({ draft, set, problem }: Props) {
  const t = useT()
  const choose = (clientAuth: ClientAuth) => set({ clientAuth, https: draft.https || clientAuth === 'certificate' })
  return (
    <>
      <Field label={t('create.clientAuth')} hint={t('create.clientAuthHint')}>
        {(control) => (
          <Select
            {...control}
            value={draft.clientAuth}
            onChange={(value) => choose(value as ClientAuth)}
            choices={CLIENT_AUTHS.map((value) => ({ value, label: t(`create.clientAuth.${value}`) }))}
          />
        )}
      </Field>
      {draft.clientAuth === 'password' && (
        <Field
          label={t('create.rootPassword')}
          hint={t('create.rootPasswordHint')}
          problem={problem('RootPassword')}
          required
        >
          {(control) => (
            <Input
              {...control}
              type="password"
              autoComplete="new-password"
              value={draft.rootPassword}
              onChange={(rootPassword) => set({ rootPassword })}
            />
          )}
        </Field>
      )}
      {draft.clientAuth !== 'certificate' && (
        <Checkbox checked={draft.https} onChange={(https) => set({ https })}>
          {t('form.https')}
        </Checkbox>
      )}
      {draft.clientAuth === 'none' && <Alert theme="warning" message={t('create.anonymousHint')} />}
      {!draft.https && <Alert theme="warning" message={t('create.plainHint')} />}
    </>
  )
}

export function OptionFields({ draft, set, problem }: Props) {
  const t = useT()
  const backup = 'AdvancedSettings.BackupSettings'
  return (
    <>
      <ClientAuthFields draft={draft} set={set} problem={problem} />
      <div className="choices">
        <Checkbox checked={draft.protection} onChange={(protection) => set({ protection })}>
          {t('facts.protection')}
        </Checkbox>
      </div>
      {draft.https && <OwnCa value={draft.ca} onChange={(ca) => set({ ca })} problem={problem} />}
      <div className="row">
        <Field
          label={t('form.domains')}
          hint={t('create.domainsHint')}
          problem={problem('AdvancedSettings.CustomDomains')}
        >
          {(control) => (
            <Input
              {...control}
              value={draft.domains}
              onChange={(domains) => set({ domains })}
              placeholder="*.example.com"
            />
          )}
        </Field>
        <Field label={t('form.ips')} hint={t('create.ipsHint')} problem={problem('AdvancedSettings.CustomIPs')}>
          {(control) => (
            <Input {...control} value={draft.ips} onChange={(ips) => set({ ips })} placeholder="192.0.2.1" />
          )}
        </Field>
      </div>
      <div className="row">
        <Field label={t('compaction.mode')}>
          {(control) => (
            <Select
              {...control}
              value={draft.compactionMode}
              onChange={(compactionMode) => set({ compactionMode })}
              choices={[
                { value: 'periodic', label: t('compaction.periodic') },
                { value: 'revision', label: t('compaction.revision') },
              ]}
            />
          )}
        </Field>
        <Field
          label={t('compaction.retention')}
          hint={t(draft.compactionMode === 'periodic' ? 'compaction.periodicHint' : 'compaction.revisionHint')}
          problem={problem('AdvancedSettings.AutoCompactionSettings')}
        >
          {(control) => (
            <Input
              {...control}
              value={draft.compactionRetention}
              onChange={(compactionRetention) => set({ compactionRetention })}
            />
          )}
        </Field>
      </div>
      <div className="row">
        <DurationField
          label={t('form.backupInterval')}
          hint={t('create.backupHint')}
          problem={problem(`${backup}.BackupInterval`)}
          seconds={draft.backupInterval}
          onChange={(backupInterval) => set({ backupInterval })}
        />
        <Field label={t('form.backupCount')} problem={problem(`${backup}.MaxBackupCount`)}>
          {(control) => (
            <Input
              {...control}
              value={draft.backupCount}
              onChange={(backupCount) => set({ backupCount })}
              placeholder="24"
            />
          )}
        </Field>
        <Field label={t('form.diskSize')} hint={t('create.diskHint')} problem={problem('DiskSize')}>
          {(control) => <Input {...control} value={draft.diskSize} onChange={(diskSize) => set({ diskSize })} />}
        </Field>
      </div>
      <PrometheusChoice
        label={t('watching.title')}
        hint={t('watching.hint')}
        watch={draft.watch}
        onChange={(watch) => set({ watch })}
        problem={(path) => problem(`AdvancedSettings.MonitorSettings.${path}`)}
      />
    </>
  )
}
