// Client certificates for applications: the list, issuing and revocation.

import { useState } from 'react'
import { CALM, useChange, useRead } from '../../api/queries'
import type { EtcdCertificate, EtcdCredential } from '../../api/types'
import { useT } from '../../i18n'
import { Confirm } from '../../ui/Confirm'
import { Field } from '../../ui/Field'
import { FormDialog } from '../../ui/FormDialog'
import { Input } from '../../ui/Input'
import { Alert } from '../../ui/Notice'
import { Failure, Waiting } from '../../ui/States'
import { Status } from '../../ui/Status'
import { Scrolling, Table } from '../../ui/Table'
import { ExactTime } from '../../ui/Time'
import { Button, RowButton } from '../../ui/td'
import { numberOf, useForm } from '../../ui/useForm'
import { IssuedFiles } from './Credentials'
import { AuthState, useEnforcement } from './Enforcement'
import { GrantAccess, type Issued } from './GrantAccess'

export function IssuedCertificates({ id }: { id: string }) {
  const t = useT()
  const issued = useRead('DescribeEtcdCertificates', { InstanceId: id }, { interval: CALM })
  const [issuing, setIssuing] = useState(false)
  const [granting, setGranting] = useState(false)
  const [files, setFiles] = useState<Issued>()
  const [revoking, setRevoking] = useState<EtcdCertificate>()
  const certificates = issued.data?.Certificates ?? []
  return (
    <section className="card stack" aria-labelledby="issued">
      <div className="inline">
        <h2 id="issued">{t('certificates.title')}</h2>
        <Button
          needs={['IssueEtcdCertificate', 'SetEtcdRole', 'SetEtcdUser']}
          className="heading-action"
          theme="primary"
          size="small"
          onClick={() => setGranting(true)}
        >
          {t('grant.title')}
        </Button>
        <Button needs="IssueEtcdCertificate" variant="outline" size="small" onClick={() => setIssuing(true)}>
          {t('certificates.issue')}
        </Button>
      </div>
      {issued.isPending && <Waiting />}
      {issued.error && <Failure error={issued.error} retry={() => void issued.refetch()} />}
      {issued.data && certificates.length === 0 && <p className="quiet">{t('certificates.none')}</p>}
      {certificates.length > 0 && <CertificateTable certificates={certificates} onRevoke={setRevoking} />}
      {granting && <GrantAccess id={id} onIssued={setFiles} onClose={() => setGranting(false)} />}
      {issuing && <Issue id={id} onIssued={setFiles} onClose={() => setIssuing(false)} />}
      {files && (
        <IssuedFiles
          title={t(files.otherRoles ? 'grant.done' : 'certificates.issued')}
          credential={files.credential}
          onClose={() => setFiles(undefined)}
        >
          {!!files.otherRoles?.length && (
            <Alert theme="warning" message={t('grant.otherRoles', { roles: files.otherRoles.join(', ') })} />
          )}
          <AuthState id={id} task={files.task} />
        </IssuedFiles>
      )}
      {revoking && <Revoke id={id} certificate={revoking} onClose={() => setRevoking(undefined)} />}
    </section>
  )
}

/** A short name for a certificate: its etcd user, or the start of its serial number. */
function nameOf({ CommonName, SerialNumber }: EtcdCertificate): string {
  return CommonName.trim() || SerialNumber.slice(0, 8)
}

interface TableProps {
  certificates: EtcdCertificate[]
  onRevoke: (certificate: EtcdCertificate) => void
}

function CertificateTable({ certificates, onRevoke }: TableProps) {
  const t = useT()
  return (
    <Scrolling label={t('certificates.title')}>
      <Table
        rows={certificates}
        id={(row) => row.SerialNumber}
        columns={[
          {
            title: t('certificates.user'),
            cell: (row) => row.CommonName || <span className="quiet">{t('certificates.noUser')}</span>,
          },
          { title: t('certificates.serial'), className: 'mono wrap', cell: (row) => row.SerialNumber },
          { title: t('column.state'), cell: (row) => <Status of="certificate" value={row.State} /> },
          { title: t('certificates.issuedAt'), cell: (row) => <ExactTime at={row.IssuedAt} /> },
          { title: t('certificates.issuedBy'), cell: (row) => row.IssuedBy ?? '–' },
          { title: t('certificates.expires'), cell: (row) => <ExactTime at={row.ExpiresAt} /> },
        ]}
        actions={(row) =>
          // Revoking an expired certificate dismisses its warning.
          (row.State === 'valid' || row.State === 'expired') && (
            <RowButton
              needs="RevokeEtcdCertificate"
              danger
              aria-label={t('certificates.revokeOf', { name: nameOf(row) })}
              onClick={() => onRevoke(row)}
            >
              {t('certificates.revoke')}
            </RowButton>
          )
        }
      />
    </Scrolling>
  )
}

interface DialogProps {
  id: string
  onClose: () => void
}

function Issue({ id, onIssued, onClose }: DialogProps & { onIssued: (issued: Issued) => void }) {
  const t = useT()
  const [user, setUser] = useState('')
  const [days, setDays] = useState('365')
  const name = user.trim()
  const [choices, controls] = useEnforcement(id, name)
  const request = { InstanceId: id, Days: numberOf(days), ...(name && { CommonName: name, ...choices }) }
  const form = useForm('IssueEtcdCertificate', request, ({ Credential }, task) =>
    onIssued({ credential: Credential as EtcdCredential, task: 'EnableAuth' in request ? task : undefined }),
  )
  return (
    <FormDialog title={t('certificates.issue')} form={form} submit={t('certificates.issue')} onClose={onClose}>
      <Field label={t('certificates.user')} hint={t('certificates.userHint')} problem={form.problem('CommonName')}>
        {(control) => <Input {...control} value={user} onChange={setUser} autoComplete="off" autoFocus />}
      </Field>
      <Field label={t('certificates.days')} problem={form.problem('Days')} required>
        {(control) => <Input {...control} value={days} onChange={setDays} inputMode="numeric" />}
      </Field>
      {name && controls}
    </FormDialog>
  )
}

function Revoke({ id, certificate, onClose }: DialogProps & { certificate: EtcdCertificate }) {
  const t = useT()
  const change = useChange()
  const name = nameOf(certificate)
  return (
    <Confirm
      title={t('certificates.revokeOf', { name })}
      name={name}
      action={t('certificates.revoke')}
      danger
      onClose={onClose}
      onConfirm={() => change('RevokeEtcdCertificate', { InstanceId: id, SerialNumber: certificate.SerialNumber })}
    >
      <p className="mono wrap">{certificate.SerialNumber}</p>
      <Alert theme="warning" message={t('certificates.revokeHint')} />
    </Confirm>
  )
}
