// The dialog that runs the preflight check of a migration, and then starts it.

import { useState } from 'react'
import { call, type RequestOf } from '../../api/client'
import { useT } from '../../i18n'
import { Field } from '../../ui/Field'
import { Input, Textarea } from '../../ui/Input'
import { Alert, showInDialog } from '../../ui/Notice'
import { Select } from '../../ui/Select'
import { Failure } from '../../ui/States'
import { Button, Checkbox } from '../../ui/td'
import { type Form, focusFirstProblem } from '../../ui/useForm'
import { Warnings } from '../../ui/Warnings'
import { Editor } from '../configuration/Setting'
import { useShownInstance } from '../instance/context'
import { NO_START, type Start, startParameters } from './migration'

const PEM_FIELDS = [
  { field: 'ca', path: 'PeerCredentials.Ca', label: 'migration.peerCa', hint: 'migration.peerCaHint' },
  {
    field: 'certificate',
    path: 'PeerCredentials.Certificate',
    label: 'migration.peerCertificate',
    hint: 'migration.peerCertificateHint',
  },
] as const

const FLAGS = [
  { field: 'maxRequestBytes', path: 'MaxRequestBytes', flag: '--max-request-bytes', usual: '1572864', required: true },
  { field: 'maxTxnOps', path: 'MaxTxnOps', flag: '--max-txn-ops', usual: '128', required: true },
  { field: 'heartbeat', path: 'HeartbeatInterval', flag: '--heartbeat-interval', usual: '100', required: false },
  { field: 'election', path: 'ElectionTimeout', flag: '--election-timeout', usual: '1000', required: false },
] as const

const SIZES = ['1', '3', '5', '7', '9'].map((value) => ({ value, label: value }))

/** The result of the preflight check for the values in `start`. */
interface Checked {
  start: Start
  warnings?: string[]
  error?: unknown
}

/** A migration can be started only after the current values have passed the preflight check. */
export function StartMigration() {
  const t = useT()
  const { InstanceId } = useShownInstance()
  const [start, setStart] = useState(NO_START)
  const [checked, setChecked] = useState<Checked>()
  const [isChecking, setChecking] = useState(false)
  const result = checked?.start === start ? checked : undefined
  const hasCertificate = start.certificate.trim() !== ''
  const request = startParameters(start)
  const bind = (field: Exclude<keyof Start, 'sharesCa' | 'plainPeers' | 'noWaitingLearner'>) => ({
    value: start[field],
    onChange: (text: string) => setStart({ ...start, [field]: text }),
  })
  const check = async (form: Form) => {
    form.reveal(true)
    if (form.problems.length > 0) return focusFirstProblem()
    setChecked(undefined)
    setChecking(true)
    try {
      // The form has validated the request against the schema.
      const valid = { InstanceId, ...request, CheckOnly: true } as RequestOf<'StartEtcdMigration'>
      setChecked({ start, warnings: (await call('StartEtcdMigration', valid)).Warnings })
    } catch (error) {
      setChecked({ start, error })
    } finally {
      setChecking(false)
    }
  }
  return (
    <Editor
      action="StartEtcdMigration"
      request={request}
      title={t('migration.start')}
      hint={t('migration.startHint')}
      submit={t('migration.start')}
      disabled={!result?.warnings}
      secondary={(form) => (
        <Button variant="outline" loading={isChecking} onClick={() => void check(form)}>
          {t('migration.check')}
        </Button>
      )}
    >
      {(form) => (
        <>
          <Checkbox checked={start.plainPeers} onChange={(plainPeers: boolean) => setStart({ ...start, plainPeers })}>
            {t('migration.plain')}
          </Checkbox>
          {start.plainPeers ? (
            <>
              <Alert theme="warning" message={t('migration.plainHint')} />
              <Field
                label={t('migration.peerNetworks')}
                hint={t('migration.peerNetworksHint')}
                problem={form.problem('PeerAllowedCidrs')}
              >
                {(control) => <Input {...control} {...bind('peerNetworks')} />}
              </Field>
            </>
          ) : (
            <>
              {PEM_FIELDS.map(({ field, path, label, hint }) => (
                <Field
                  key={field}
                  label={t(label)}
                  hint={t(hint)}
                  problem={form.problem(path)}
                  required={field === 'ca'}
                >
                  {(control) => <Textarea {...control} {...bind(field)} rows={2} className="mono" spellCheck={false} />}
                </Field>
              ))}
              <Field
                label={t(hasCertificate ? 'migration.peerKey' : 'migration.caKey')}
                hint={t(start.sharesCa && !hasCertificate ? 'migration.keyKept' : 'migration.keyDeleted')}
                problem={form.problem('PeerCredentials.Key')}
                required
              >
                {(control) => (
                  <Textarea
                    {...control}
                    {...bind('key')}
                    rows={2}
                    className="mono"
                    spellCheck={false}
                    autoComplete="off"
                  />
                )}
              </Field>
              {!hasCertificate && (
                <Checkbox checked={start.sharesCa} onChange={(sharesCa: boolean) => setStart({ ...start, sharesCa })}>
                  {t('migration.clientCa')}
                </Checkbox>
              )}
            </>
          )}
          <div className="row">
            <Field
              label={t('migration.peerAddress')}
              hint={t('migration.peerAddressHint')}
              problem={form.problem('PeerAddress')}
              required={start.plainPeers}
            >
              {(control) => <Input {...control} {...bind('address')} />}
            </Field>
            <Field label={t('migration.size')}>
              {(control) => <Select {...control} {...bind('size')} choices={SIZES} />}
            </Field>
          </div>
          <p className="quiet">{t('migration.flagsHint')}</p>
          <div className="row">
            {FLAGS.map(({ field, path, flag, usual, required }) => (
              <Field
                key={field}
                label={flag}
                hint={t('migration.flagDefault', { value: usual })}
                problem={form.problem(path)}
                required={required}
              >
                {(control) => <Input {...control} {...bind(field)} />}
              </Field>
            ))}
          </div>
          <details>
            <summary>{t('create.advanced')}</summary>
            <div className="stack">
              <Field
                label="--quota-backend-bytes"
                hint={t('migration.quotaHint')}
                problem={form.problem('SourceQuotaBytes')}
              >
                {(control) => <Input {...control} {...bind('quota')} />}
              </Field>
              <Field
                label={t('migration.metricsUrls')}
                hint={t('migration.metricsUrlsHint')}
                problem={form.problem('MetricsUrls')}
              >
                {(control) => <Input {...control} {...bind('metricsUrls')} />}
              </Field>
              <Field label={t('migration.jwtKey')} hint={t('migration.jwtKeyHint')} problem={form.problem('JwtKey')}>
                {(control) => (
                  <Textarea
                    {...control}
                    {...bind('jwtKey')}
                    rows={2}
                    className="mono"
                    spellCheck={false}
                    autoComplete="off"
                  />
                )}
              </Field>
              <Checkbox
                checked={start.noWaitingLearner}
                onChange={(noWaitingLearner: boolean) => setStart({ ...start, noWaitingLearner })}
              >
                {t('migration.noLearner')}
              </Checkbox>
            </div>
          </details>
          {result?.error !== undefined && <Failure error={result.error} />}
          {result?.warnings && (
            <div className="stack" role="status" ref={showInDialog}>
              <Alert
                theme="success"
                message={t(result.warnings.length > 0 ? 'migration.warned' : 'migration.checked')}
              />
              <Warnings texts={result.warnings} />
            </div>
          )}
        </>
      )}
    </Editor>
  )
}
