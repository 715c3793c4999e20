// What a page shows while there is nothing to show: loading, empty, failed; each says the next step.

import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { ApiError } from '../api/client'
import { NameTaken } from '../api/instances'
import { NetworkError } from '../api/reply'
import { useT, type Key } from '../i18n'
import { Alert } from './Notice'
import { Prose } from './Prose'
import { Button, Loading } from './td'

export function Waiting() {
  const t = useT()
  return (
    <div className="state" role="status">
      <Loading size="small" text={t('common.loading')} />
    </div>
  )
}

export function Empty({ title, children, action }: { title: string; children?: ReactNode; action?: ReactNode }) {
  return (
    <div className="state">
      <h2>{title}</h2>
      {children && <p>{children}</p>}
      {action}
    </div>
  )
}

/** What to do about an error code, by its first part or as a whole. */
const NEXT: Record<string, Key> = {
  OperationDenied: 'next.denied',
  ResourceNotFound: 'next.gone',
  UnsupportedOperation: 'next.unsupported',
  InvalidAction: 'next.unsupported',
  LimitExceeded: 'next.limit',
  RequestLimitExceeded: 'next.rate',
  InternalError: 'next.internal',
  ResourceUnavailable: 'next.unavailable',
  InvalidParameter: 'next.input',
  InvalidParameterValue: 'next.input',
  MissingParameter: 'next.input',
  AuthFailure: 'next.auth',
  UnauthorizedOperation: 'next.auth',
}

/** An error with its code, its next step and the RequestId to ask about. */
export function Failure({ error, retry }: { error: unknown; retry?: () => void }) {
  const t = useT()
  const again = retry && (
    <Button size="small" variant="outline" onClick={retry}>
      {t('common.retry')}
    </Button>
  )
  if (error instanceof ApiError) {
    // A token failure's own message has the next step.
    const next = error.code === 'AuthFailure.TokenFailure' ? undefined : NEXT[error.code] ?? NEXT[error.code.split('.')[0] ?? '']
    return (
      <Alert theme="error" role="alert" operation={again} message={
        <>
          <div className="pre">
            <Prose text={error.message} />
          </div>
          {next && <div><Prose text={t(next)} /></div>}
          <div className="quiet mono small">
            {error.code}
            {error.requestId && ` · ${error.requestId}`}
          </div>
        </>
      } />
    )
  }
  if (error instanceof NameTaken) {
    return (
      <Alert theme="error" role="alert" message={t('error.nameTaken', { name: error.instanceName })} operation={
        <div className="inline">
          {error.ids.map((id) => (
            <Link key={id} to="/instances/$id" params={{ id }} className="mono">
              {id}
            </Link>
          ))}
        </div>
      } />
    )
  }
  if (error instanceof NetworkError) {
    return (
      <Alert theme="error" role="alert" operation={again} message={
        <>
          <div>{t(error.isOutcomeUnknown ? 'error.unknownOutcome' : 'error.away')}</div>
          {error.isTimeout && <div>{t('error.timeout')}</div>}
          {error.status !== undefined && <div>{t('error.foreignReply', { status: error.status })}</div>}
        </>
      } />
    )
  }
  return (
    <Alert theme="error" role="alert" operation={again} message={
      <>
        <div>{t('error.unexpected')}</div>
        <div className="quiet mono small">{String(error)}</div>
      </>
    } />
  )
}
