// Everything that a client needs: an address, certificates and sample code.

import { useState } from 'react'
import { useInternet, useTasks } from '../../api/queries'
import { useHasAction } from '../../api/schema'
import { clusterSnippets } from '../../api/snippets'
import { useT } from '../../i18n'
import { Code } from '../../ui/Copy'
import { Field } from '../../ui/Field'
import { Alert } from '../../ui/Notice'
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
  const rotation = useTasks(id).data?.find(
    (task) => task.TaskType === 'rotate_credentials' && task.LifeState === 'process',
  )
  const rotates = useHasAction('RotateEtcdCredentials')
  if (!endpoint) return <Empty title={t('access.none')}>{t('access.noneHint')}</Empty>
  // The sample code must not show an address that is replaced a moment later.
  if (internet.isPending) return <Waiting />
  const addresses = addressesOf(endpoint, internet.data?.Open ? internet.data.Endpoint : null, location.hostname)
  const isOutOfReach = !isLoopback(location.hostname) && internet.isSuccess && addresses.every(({ isLocal }) => isLocal)
  const tls = endpoint.startsWith('https:')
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
          {tls ? <Credentials id={id} /> : <Alert theme="warning" message={t('access.plain')} />}
        </section>
      </div>
      <Snippets addresses={addresses} tls={tls} />
      {tls && <IssuedCertificates id={id} />}
      {tls && rotates && <Rotation />}
    </div>
  )
}

function Snippets({ addresses, tls }: { addresses: Address[]; tls: boolean }) {
  const t = useT()
  const [kind, setKind] = useState('')
  const chosen = addresses.find((address) => address.kind === kind) ?? addresses[0]
  if (!chosen) return null
  return (
    <section className="card" aria-labelledby="snippets">
      <h2 id="snippets">{t('access.snippets')}</h2>
      {tls && <p className="quiet">{t('access.snippetsHint')}</p>}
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
        tabs={clusterSnippets(chosen.url, tls).map(({ name, code }) => ({
          name,
          content: <Code code={code} label={name} />,
        }))}
      />
    </section>
  )
}
