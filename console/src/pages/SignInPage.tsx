import { useNavigate, useSearch } from '@tanstack/react-router'
import { useEffect, useState, type FormEvent } from 'react'
import { ApiError, callAs } from '../api/client'
import { linkFailure } from '../api/link'
import { begin, finish, isReturn, providers, type Provider } from '../api/login'
import { canSign } from '../api/sign'
import { useT } from '../i18n'
import { DEFAULT_REGION, lastRegion, signIn, useSession, whySignedOut } from '../session'
import { Field } from '../ui/Field'
import { Prose } from '../ui/Prose'
import { Brand, Preferences } from '../ui/Shell'
import { Failure } from '../ui/States'
import { Alert } from '../ui/Notice'
import { Input } from '../ui/Input'
import { Button, Checkbox } from '../ui/td'

export function SignInPage() {
  const t = useT()
  const navigate = useNavigate()
  const { next } = useSearch({ from: '/sign-in' })
  const [secretId, setSecretId] = useState('')
  const [secretKey, setSecretKey] = useState('')
  const [region, setRegion] = useState(() => lastRegion() ?? DEFAULT_REGION)
  const [keep, setKeep] = useState(true)
  const [busy, setBusy] = useState(false)
  const [error, setError] = useState(() => (whySignedOut() === 'never' ? linkFailure() : undefined))
  const [asksRegion, setAsksRegion] = useState(region !== DEFAULT_REGION)
  const [offered, setOffered] = useState<Provider[]>([])
  const ready = secretId.trim() !== '' && secretKey.trim() !== '' && region.trim() !== ''

  const submit = async (event: FormEvent) => {
    event.preventDefault()
    if (!ready || busy) return
    setBusy(true)
    setError(undefined)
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

  // Another tab may have answered late.
  const isSignedIn = useSession() !== undefined
  useEffect(() => {
    if (isSignedIn && !busy && !isReturn(location.search)) void navigate({ href: next ?? '/instances', replace: true })
  }, [isSignedIn, busy, navigate, next])

  // From a login elsewhere, or from where one wanted to go.
  useEffect(() => {
    if (!isReturn(location.search)) {
      providers().then(setOffered, () => undefined)
      return
    }
    setBusy(true)
    finish(location.search)
      .then(async (login) => {
        signIn(login.session, true)
        await navigate({ href: login.next ?? '/instances', replace: true })
      })
      .catch((failure: unknown) => {
        const reason = failure instanceof Error && failure.message ? failure.message : t('signIn.again')
        setError(failure instanceof ApiError ? failure : new ApiError('AuthFailure.TokenFailure', reason, ''))
        setBusy(false)
        void navigate({ to: '/sign-in', search: {}, replace: true })
        providers().then(setOffered, () => undefined)
      })
    // Once: so often is a code good.
  }, [])

  return (
    <div className="sign-in">
      <header className="header">
        <Brand />
        <div className="header-end">
          <Preferences />
        </div>
      </header>
      <main>
        <form className="card stack" onSubmit={submit}>
          <h1>{t('signIn.title')}</h1>
          <p><Prose text={t('signIn.link')} /></p>
          <p className="quiet">{t('signIn.intro')}</p>
          {!canSign() && <Alert theme="error" message={t('signIn.insecure')} />}
          {whySignedOut() === 'refused' && !error && <Alert theme="warning" message={t('signIn.refused')} />}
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
          {offered.length > 0 && <p className="quiet">{t('signIn.orKey')}</p>}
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
      </main>
    </div>
  )
}
