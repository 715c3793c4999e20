import { Link, useNavigate } from '@tanstack/react-router'
import { type FormEvent, useState } from 'react'
import { useFeature, useHasRegions } from '../../api/features'
import { nameConflict } from '../../api/instances'
import { useInstances, useRead } from '../../api/queries'
import { useSchema } from '../../api/schema'
import { useSubnets } from '../../api/subnets'
import { compareVersions } from '../../api/versions'
import { useDraft, useOpened } from '../../drafts'
import { useT } from '../../i18n'
import { Failure, Waiting } from '../../ui/States'
import { Alert } from '../../ui/Notice'
import { Button } from '../../ui/td'
import { useForm } from '../../ui/useForm'
import { AsCode } from './AsCode'
import { BasicFields, ClusterFields, NetworkFields, OptionFields } from './fields'
import { EMPTY, isAdvanced, toRequest, type Draft } from './request'

/** Waits for the schema, which validates the form. */
export function CreatePage() {
  const { data, error, refetch } = useSchema()
  if (data) return <CreateForm />
  return error ? <Failure error={error} retry={() => void refetch()} /> : <Waiting />
}

/** Empties the CA's key and the passwords, so that the form asks for them again. */
function withoutSecrets({ ca, watch, ...rest }: Partial<Draft>): Partial<Draft> {
  return { ...rest, rootPassword: '', ...(ca && { ca: { ...ca, Key: '' } }), ...(watch && { watch: { ...watch, password: '' } }) }
}

function CreateForm() {
  const t = useT()
  const navigate = useNavigate()
  const subnets = useSubnets()
  const versions = useRead('DescribeEtcdAvailableVersions', {}, { staleTime: 60_000 })
  const isLoading = useRead('DescribeEtcdSubnets', {}, { staleTime: 300_000 }).isPending || versions.isPending
  const quota = useRead('DescribeEtcdQuota', {}, { staleTime: 60_000 }).data?.QuotaLimit
  const instances = useInstances().data
  const count = instances?.length
  const [touched, setTouched] = useDraft<Partial<Draft>>('instance', {}, withoutSecrets)
  const [showsAdvanced, setShowsAdvanced] = useOpened('advanced', false)
  const [isCreated, setCreated] = useState(false)
  const hasNetworks = useFeature('CustomNetworks')
  const hasRegions = useHasRegions()

  const offered = (versions.data?.Versions ?? [])
    .map((known) => ({ version: known.Version ?? '', installed: known.Remark === 'installed' }))
    .sort((a, b) => compareVersions(b.version, a.version))
  // What is not touched follows what the server has to offer, as soon as that is known.
  const vpc = touched.vpc ?? subnets[0]?.VpcId ?? ''
  const inVpc = subnets.filter((subnet) => subnet.VpcId === vpc).map((subnet) => subnet.SubnetId)
  const preferred = subnets.find((subnet) => subnet.VpcId === vpc)?.DefaultVersion
  const version = touched.version ?? preferred ?? (offered.find((known) => known.installed) ?? offered[0])?.version ?? ''
  const canArchive =
    subnets.some((subnet) => subnet.VpcId === vpc && subnet.ArchiveSupported) && compareVersions(version, 'v3.4.0') >= 0
  const draft: Draft = {
    ...EMPTY,
    version,
    serviceSubnet: inVpc[0] ?? '',
    subnets: inVpc.slice(0, 9),
    ...touched,
    vpc,
    archive: canArchive ? (touched.archive ?? true) : undefined,
    archivesByDefault: subnets.some((subnet) => subnet.ArchiveByDefault),
  }
  const set = (change: Partial<Draft>) =>
    setTouched((before) => {
      const next = { ...before, ...change }
      // Subnets of another VPC are no choice.
      if (change.vpc !== undefined && change.vpc !== before.vpc) {
        delete next.serviceSubnet
        delete next.subnets
      }
      return next
    })
  const form = useForm('CreateEtcdInstance', { ...toRequest(draft) }, (answer) => {
    setCreated(true)
    void navigate({ to: '/instances/$id', params: { id: String(answer['InstanceId']) } })
  })
  const submit = (event: FormEvent) => {
    if (form.problems.some(({ path }) => isAdvanced(path))) setShowsAdvanced(true)
    void form.submit(event)
  }
  // The API takes an empty list for no public address.
  const lacksNetworks = toRequest(draft).AllowedNetworks?.length === 0
  // The new instance appears in the list before the form is left.
  const conflict = form.busy || isCreated ? undefined : nameConflict(instances ?? [], draft.name.trim())
  const fields = { draft, set, problem: form.problem }

  return (
    <>
      <p className="crumbs">
        <Link to="/instances">{t('instances.title')}</Link>
      </p>
      <div className="heading">
        <h1>{t('create.title')}</h1>
      </div>
      {quota !== undefined && count !== undefined && count >= quota && (
        <Alert theme="warning" message={t(hasRegions ? 'create.fullRegion' : 'create.full', { limit: quota })} />
      )}
      <form className="create card stack" onSubmit={submit} noValidate>
        {versions.error && <Failure error={versions.error} retry={() => void versions.refetch()} />}
        <BasicFields {...fields} conflict={conflict} />
        <details open={showsAdvanced} onToggle={(event) => setShowsAdvanced(event.currentTarget.open)}>
          <summary>{t('create.advanced')}</summary>
          {showsAdvanced && (
            <div className="stack">
              <ClusterFields {...fields} offered={offered} />
              {((hasNetworks && subnets.length > 1) || subnets.length === 0) && <NetworkFields {...fields} subnets={subnets} />}
              <OptionFields {...fields} />
              <AsCode draft={draft} />
            </div>
          )}
        </details>
        {form.error !== undefined && <Failure error={form.error} />}
        <div>
          <Button
            needs="CreateEtcdInstance"
            type="submit"
            theme="primary"
            loading={form.busy}
            disabled={isLoading || lacksNetworks || conflict !== undefined}
          >
            {t('create.submit')}
          </Button>
        </div>
      </form>
    </>
  )
}
