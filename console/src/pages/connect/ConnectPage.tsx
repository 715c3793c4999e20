// Everything that a client needs: an address, credentials and sample code.

import { useState } from 'react'
import { useConfiguration, useInternet, useTasks } from '../../api/queries'
import { clusterSnippets, type Needs, needsOf, PASSWORD_VARIABLE } from '../../api/snippets'
import { useT } from '../../i18n'
import { Code } from '../../ui/Copy'
import { Field } from '../../ui/Field'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Select } from '../../ui/Select'
import { Empty, Waiting } from '../../ui/States'
import { Tabs } from '../../ui/Tabs'
import { AddressList } from '../AddressList'
import { type Address, addressesOf, isLoopback } from '../addresses'
import { useShownInstance } from '../instance/context'
import { Rotation } from '../instance/Rotation'
import { UnderWay } from '../instance/UnderWay'
import { AllowedNetworks } from './AllowedNetworks'
import { Credentials } from './Credentials'
import { IssuedCertificates } from './IssuedCertificates'

export function ConnectPage() {
  const t = useT()
  const { InstanceId: id, Endpoint: endpoint } = useShownInstance()
  const internet = useInternet(id)
  const configuration = useConfiguration(id)
  const rotation = useTasks(id).data?.find(
    (task) => task.TaskType === 'rotate_credentials' && task.LifeState === 'process',
  )
  if (!endpoint) return <Empty title={t('access.none')}>{t('access.noneHint')}</Empty>
  // The sample code must not show an address or a login that is replaced a moment later.
  if (internet.isPending || configuration.isPending) return <Waiting />
  const addresses = addressesOf(endpoint, internet.data?.Open ? internet.data.Endpoint : null, location.hostname)
  const isOutOfReach = !isLoopback(location.hostname) && internet.isSuccess && addresses.every(({ isLocal }) => isLocal)
  const clientAuth = configuration.data?.ClientAuth
  const needs = needsOf(endpoint, clientAuth)
  return (
    <div className="stack" key={id}>
      {rotation && <UnderWay task={rotation} />}
      <div className="halves">
        <section className="card stack" aria-labelledby="addresses">
          <h2 id="addresses">{t('address.title')}</h2>
          <AddressList addresses={addresses} />
          {isOutOfReach && <Alert theme="warning" message={t('address.outOfReach')} />}
          <AllowedNetworks id={id} internet={internet} />
        </section>
        <section className="card stack" aria-labelledby="files">
          <h2 id="files">{t('access.title')}</h2>
          {needs.password && (
            <p>
              <Prose text={t('access.password', { id })} />
            </p>
          )}
          {clientAuth === 'none' && <Alert theme="warning" message={t('create.anonymousHint')} />}
          {needs.ca && <Credentials id={id} hasCertificate={needs.certificate} />}
          {!needs.ca && <Alert theme="warning" message={t(clientAuth ? 'create.plainHint' : 'access.plain')} />}
        </section>
      </div>
      <Snippets addresses={addresses} needs={needs} />
      {needs.certificate && <IssuedCertificates id={id} />}
      {needs.ca && <Rotation />}
    </div>
  )
}

function Snippets({ addresses, needs }: { addresses: Address[]; needs: Needs }) {
  const t = useT()
  const [kind, setKind] = useState('')
  const chosen = addresses.find((address) => address.kind === kind) ?? addresses[0]
  if (!chosen) return null
  return (
    <section className="card" aria-labelledby="snippets">
      <h2 id="snippets">{t('access.snippets')}</h2>
      {needs.ca && <p className="quiet">{t(needs.certificate ? 'access.snippetsHint' : 'access.snippetsCaHint')}</p>}
      {needs.password && (
        <p className="quiet">
          <Prose text={t('access.snippetsPasswordHint', { variable: PASSWORD_VARIABLE })} />
        </p>
      )}
      {addresses.length > 1 && (
        <div className="snippet-address">
          <Field label={t('address.inSnippets')}>
            {(control) => (
              <Select
                {...control}
                value={chosen.kind}
                onChange={setKind}
                choices={addresses.map((address) => ({ value: address.kind, label: address.url }))}
              />
            )}
          </Field>
        </div>
      )}
      <Tabs
        label={t('access.snippets')}
        tabs={clusterSnippets(chosen.url, needs).map(({ name, code }) => ({
          name,
          content: <Code code={code} label={name} />,
        }))}
      />
    </section>
  )
}
