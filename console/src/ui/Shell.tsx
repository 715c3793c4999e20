// What every page is in: where one can go, where one is, who one is.

import { useQueryClient } from '@tanstack/react-query'
import { Link, Outlet, useNavigate } from '@tanstack/react-router'
import { AllowedActions, useIdentity, usePermissions } from '../api/caller'
import { useHasRegions } from '../api/features'
import { leave } from '../api/leave'
import { useLive } from '../api/live'
import { useRead } from '../api/queries'
import { useSchema } from '../api/schema'
import { setLanguage, useT } from '../i18n'
import { setRegion, useSession } from '../session'
import { setTheme, useTheme, type Theme } from '../theme'
import { Select } from './Select'
import { SignedInAs } from './SignedInAs'
import { Stale } from './Stale'
import { Waiting } from './States'
import { Button } from './td'
import { timeZone } from './Time'
import { useTitle } from './useTitle'

const THEMES: Theme[] = ['system', 'light', 'dark']

/** Language and colours: they are there before anybody has signed in, too. */
export function Preferences() {
  const t = useT()
  const theme = useTheme()
  const next = THEMES[(THEMES.indexOf(theme) + 1) % THEMES.length]!
  const queries = useQueryClient()
  const switchLanguage = () => {
    setLanguage(t.language === 'zh' ? 'en' : 'zh')
    // The server's messages are in the language of the request.
    void queries.invalidateQueries({ predicate: ({ queryKey }) => queryKey[0] !== 'schema' })
  }
  return (
    <>
      <Button
        variant="text"
        size="small"
        onClick={() => setTheme(next)}
        aria-label={t('theme.label', { now: t(`theme.${theme}`) })}
      >
        {t(`theme.${theme}`)}
      </Button>
      <Button
        variant="text"
        size="small"
        lang={t.language === 'zh' ? 'en' : 'zh-CN'}
        onClick={switchLanguage}
      >
        {t.language === 'zh' ? 'English' : '中文'}
      </Button>
    </>
  )
}

export function Brand() {
  return (
    <span className="brand">
      <img src="/favicon.svg" alt="" width="20" height="20" />
      cetcd
    </span>
  )
}

export function Shell() {
  const t = useT()
  const session = useSession()
  const hasRegions = useHasRegions()
  useLive()
  // Loaded early, so that a form can check its input as soon as it opens.
  useSchema()
  useTitle()
  const identity = useIdentity()
  const permissions = usePermissions()
  if (!session) return null
  const mayAny = (...actions: string[]) => actions.some((action) => permissions.data?.Actions.includes(action) ?? true)
  return (
    <>
      <a className="skip" href="#main">
        {t('nav.skip')}
      </a>
      <header className="header">
        <Link to="/instances" className="home" aria-label={t('nav.home')}>
          <Brand />
        </Link>
        <nav aria-label={t('nav.label')}>
          <Link to="/instances">{t('nav.instances')}</Link>
          <Link to="/tasks">{t('nav.tasks')}</Link>
          {mayAny('DescribeEtcdAuditLog') && (
            <Link to="/audit" search={{}}>
              {t('nav.audit')}
            </Link>
          )}
          {mayAny('ListUsers', 'ListGroups', 'ListPolicies', 'DescribeRoleList', 'ListAccessKeys') && (
            <Link to="/users">{t('nav.users')}</Link>
          )}
          <Link to="/explorer">{t('nav.explorer')}</Link>
        </nav>
        <div className="header-end">
          <span className="time-zone quiet small">{t('nav.timeZone', { zone: timeZone() })}</span>
          {hasRegions && <RegionSelect region={session.region} />}
          <Preferences />
          <SignedInAs />
          <Button variant="text" size="small" onClick={() => void leave()} title={session.secretId}>
            {t('nav.signOut')}
          </Button>
        </div>
      </header>
      <Stale />
      <main id="main" className="page" tabIndex={-1}>
        {/* The identity decides which drafts the page starts with. */}
        <AllowedActions value={permissions.data?.Actions}>
          {identity.isFetched && permissions.isFetched ? <Outlet /> : <Waiting />}
        </AllowedActions>
      </main>
    </>
  )
}

export function RegionSelect({ region }: { region: string }) {
  const t = useT()
  const navigate = useNavigate()
  const regions = useRead('DescribeEtcdRegions', {}, { staleTime: Infinity }).data?.Regions ?? []
  const names = regions.map((known) => known.RegionName ?? '').filter(Boolean)
  const choices = (names.includes(region) ? names : [region, ...names]).map((name) => ({
    value: name,
    label: t.word('region', name) === name ? name : `${t.word('region', name)} (${name})`,
  }))
  return (
    <Select
      aria-label={t('nav.region')}
      value={region}
      choices={choices}
      onChange={(next) => {
        setRegion(next)
        void navigate({ to: '/instances' })
      }}
    />
  )
}
