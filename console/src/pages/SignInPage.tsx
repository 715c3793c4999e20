import { useNavigate, useSearch } from '@tanstack/react-router'
import { useEffect, useState, type FormEvent, type ReactNode } from 'react'
import { ApiError, callAs } from '../api/client'
import { NetworkError } from '../api/reply'
import { linkFailure } from '../api/link'
import { assume, begin, destination, finish, isReturn, type Login } from '../api/login'
import { canSign } from '../api/sign'
import { hasDrafts } from '../drafts'
import { useT } from '../i18n'
import { DEFAULT_REGION, lastRegion, signIn, useSession, whySignedOut } from '../session'
import { Field } from '../ui/Field'
import { Prose } from '../ui/Prose'
import { Brand, Preferences } from '../ui/Shell'
import { Failure } from '../ui/States'
import { Alert } from '../ui/Notice'
import { Input } from '../ui/Input'
import { Button, Checkbox } from '../ui/td'
import { RoleChoice } from './signIn/RoleChoice'
import { useProviders } from './signIn/useProviders'

export function SignInPage() {
  const t = useT()
  const navigate = useNavigate()
  const search = useSearch({ from: '/sign-in' })
  const [hasReturned] = useState(() => isReturn(location.search))
  const [next] = useState(() => (hasReturned ? destination() : search.next))
  const [choosing, setChoosing] = useState<Login>()
  // Contains text from the provider, so it is not formatted.
  const [refusal, setRefusal] = useState<string>()
  const [secretId, setSecretId] = useState('')
  const [secretKey, setSecretKey] = useState('')
  const [region, setRegion] = useState(() => lastRegion() ?? DEFAULT_REGION)
  const [keep, setKeep] = useState(true)
  const [busy, setBusy] = useState(hasReturned)
  const [error, setError] = useState(() => (whySignedOut() === 'never' ? linkFailure() : undefined))
  const [asksRegion, setAsksRegion] = useState(region !== DEFAULT_REGION)
  const offered = useProviders()
  const unreachable = offered.find((provider) => !provider.AuthorizationEndpoint)
  const ready = secretId.trim() !== '' && secretKey.trim() !== '' && region.trim() !== ''

  const submit = async (event: FormEvent) => {
    event.preventDefault()
    if (!ready || busy) return
    setBusy(true)
    setError(undefined)
    setRefusal(undefined)
    const pair = { secretId: secretId.trim(), secretKey: secretKey.trim() }
    try {
      // Any action would do: it is refused unless the pair is right and the region is served.
      await callAs({ ...pair, region: region.trim() }, 'DescribeEtcdRegions', {})
      signIn({ ...pair, region: region.trim() }, keep)
      await navigate({ href: next ?? '/instances', replace: true })
    } catch (failure) {
      setError(failure)
      if (failure instanceof ApiError && failure.code === 'UnsupportedRegion') setAsksRegion(true)
      setBusy(false)
    }
  }

  // Another tab may share its session late. After a visit to the provider, only that result counts.
  const isSignedIn = useSession() !== undefined
  useEffect(() => {
    if (isSignedIn && !busy && !hasReturned) void navigate({ href: next ?? '/instances', replace: true })
  }, [isSignedIn, busy, hasReturned, navigate, next])

  /** Shows why single sign-on failed. */
  const fail = (failure: unknown) => {
    if (failure instanceof ApiError || failure instanceof NetworkError) setError(failure)
    else setRefusal(failure instanceof Error && failure.message ? failure.message : t('signIn.again'))
    setChoosing(undefined)
    setBusy(false)
  }

  const enter = async (login: Login, roleArn: string) => {
    setBusy(true)
    signIn(await assume(login, roleArn), true)
    await navigate({ href: next ?? '/instances', replace: true })
  }

  const resume = async () => {
    const answer = location.search
    // The code must not stay in the browser's history.
    await navigate({ to: '/sign-in', search: { next }, replace: true })
    const login = await finish(answer)
    const [first, second] = login.roles
    if (!first) throw new Error(t('signIn.noRole', { name: login.name }))
    if (!second) return enter(login, first.RoleArn)
    setChoosing(login)
    setBusy(false)
  }

  // Runs once, because a code works only once.
  useEffect(() => {
    if (hasReturned) resume().catch(fail)
  }, [])

  if (choosing) {
    return (
      <Frame>
        <RoleChoice
          login={choosing}
          busy={busy}
          onChoose={(roleArn) => void enter(choosing, roleArn).catch(fail)}
          onCancel={() => setChoosing(undefined)}
        />
      </Frame>
    )
  }

  return (
    <Frame>
      <form className="card stack" onSubmit={submit}>
        <h1>{t('signIn.title')}</h1>
        {offered.length === 0 && <p><Prose text={t('signIn.link')} /></p>}
        {!canSign() && <Alert theme="error" message={t('signIn.insecure')} />}
        {whySignedOut() === 'refused' && !error && <Alert theme="warning" message={t('signIn.refused')} />}
        {whySignedOut() === 'unconfirmed' && <Alert theme="warning" message={t('signIn.unconfirmed')} />}
        {hasDrafts() && <Alert theme="info" message={t('signIn.drafts')} />}
        {refusal && <Alert theme="error" role="alert" message={refusal} />}
        {offered.map((provider) => (
          <Button
            key={provider.Provider}
            variant="outline"
            block
            disabled={!provider.AuthorizationEndpoint || !canSign() || busy}
            onClick={() => void begin(provider, region.trim(), next).catch(setError)}
          >
            {t('signIn.with', { name: provider.Title })}
          </Button>
        ))}
        {offered.map((provider) => (
          <Button
            key={provider.Provider}
            variant="text"
            size="small"
            disabled={!provider.AuthorizationEndpoint || !canSign() || busy}
            onClick={() => void begin(provider, region.trim(), next, true).catch(setError)}
          >
            {t('signIn.another', { name: provider.Title })}
          </Button>
        ))}
        {unreachable && <Alert theme="warning" message={t('signIn.unreachable', { name: unreachable.Title })} />}
        {offered.length > 0 && <p className="quiet">{t('signIn.orKey')}</p>}
        <p className="quiet">{t('signIn.intro')}</p>
        <Field label="SecretId">
          {(control) => (
            <Input
              {...control}
              value={secretId}
              onChange={setSecretId}
              autoComplete="username"
              spellCheck={false}
              autoFocus
            />
          )}
        </Field>
        <Field label="SecretKey" hint={t('signIn.where')}>
          {(control) => (
            <Input
              {...control}
              type="password"
              value={secretKey}
              onChange={setSecretKey}
              autoComplete="current-password"
            />
          )}
        </Field>
        {(asksRegion || offered.length > 0) && (
          <Field label={t('nav.region')}>
            {(control) => <Input {...control} value={region} onChange={setRegion} spellCheck={false} />}
          </Field>
        )}
        <Checkbox checked={keep} onChange={setKeep}>
          {t('signIn.keep')}
        </Checkbox>
        {error !== undefined && <Failure error={error} />}
        <Button type="submit" theme="primary" block loading={busy} disabled={!ready || !canSign()}>
          {t('signIn.submit')}
        </Button>
      </form>
    </Frame>
  )
}

function Frame({ children }: { children: ReactNode }) {
  return (
    <div className="sign-in">
      <header className="header">
        <Brand />
        <div className="header-end">
          <Preferences />
        </div>
      </header>
      <main>{children}</main>
    </div>
  )
}
