// An instance's tabs. A tab with several views shows them in a second row, and each view has its own address.

import { Link, useLocation } from '@tanstack/react-router'
import { useMay } from '../../api/caller'
import { type Key, useT } from '../../i18n'
import { placeOf } from '../keys/place'

type Path =
  | '/instances/$id'
  | `/instances/$id/${'keys' | 'changes' | 'space' | 'connect' | 'access' | 'metrics' | 'load' | 'logs' | 'backups' | 'tasks' | 'events' | 'configuration'}`

interface View {
  to: Path
  title: Key
  /** The view is left out if this is false. */
  shown?: boolean
}

export function InstanceTabs({ id, isHosted }: { id: string; isHosted: boolean }) {
  const t = useT()
  const may = useMay()
  // The refusal of a view of keys tells an owner how to allow it.
  const mayRead = (action: string) => may(action) || may('ModifyEtcdKeyAccess')
  const { pathname } = useLocation()
  const all: { title?: Key; views: View[] }[] = [
    { views: [{ to: '/instances/$id', title: 'instance.overview' }] },
    {
      views: [
        { to: '/instances/$id/keys', title: 'instance.keys', shown: mayRead('DescribeEtcdKeys') },
        { to: '/instances/$id/changes', title: 'changes.title', shown: mayRead('DescribeEtcdChanges') },
        { to: '/instances/$id/space', title: 'space.title', shown: mayRead('DescribeEtcdKeyspace') },
      ],
    },
    {
      views: [
        { to: '/instances/$id/connect', title: 'instance.connect', shown: isHosted },
        { to: '/instances/$id/access', title: 'instance.access', shown: isHosted && may('DescribeEtcdUsers') },
      ],
    },
    {
      title: 'instance.monitoring',
      views: [
        { to: '/instances/$id/metrics', title: 'instance.metrics', shown: may('DescribeEtcdMetrics') },
        {
          to: '/instances/$id/load',
          title: 'load.title',
          shown: mayRead('DescribeEtcdBusyKeys') || (isHosted && may('DescribeEtcdClients')),
        },
        { to: '/instances/$id/logs', title: 'logs.title', shown: isHosted && may('DescribeEtcdMemberLog') },
      ],
    },
    { views: [{ to: '/instances/$id/backups', title: 'instance.backups', shown: may('DescribeEtcdBackups') }] },
    {
      title: 'instance.activity',
      views: [
        { to: '/instances/$id/tasks', title: 'instance.tasks' },
        { to: '/instances/$id/events', title: 'instance.events', shown: may('DescribeEtcdEvents') },
      ],
    },
    { views: [{ to: '/instances/$id/configuration', title: 'instance.configuration' }] },
  ]
  const isOpen = (view: View) => pathname.replace(/\/$/, '').endsWith(view.to.replace('$id', id))
  // A view that was reached by its address keeps its tab, and says why it refuses.
  const tabs = all.map((tab) => ({ ...tab, views: tab.views.filter((view) => view.shown !== false || isOpen(view)) }))
  const open = tabs.find((tab) => tab.views.some(isOpen))
  const link = (view: View, title: Key, isCurrentTab = false) => (
    <Link
      key={view.to}
      to={view.to}
      params={{ id }}
      search={view.to !== '/instances/$id/keys' ? {} : isOpen(view) ? true : placeOf(id).search}
      activeOptions={{ exact: true, includeSearch: false }}
      inactiveProps={isCurrentTab ? { className: 'active', 'aria-current': true } : {}}
    >
      {t(title)}
    </Link>
  )
  return (
    <>
      <nav className="subnav" aria-label={t('instance.views')}>
        {tabs.map((tab) => tab.views[0] && link(tab.views[0], tab.title ?? tab.views[0].title, tab === open))}
      </nav>
      {open && open.views.length > 1 && (
        <nav className="views" aria-label={t('instance.tabViews')}>
          {open.views.map((view) => link(view, view.title))}
        </nav>
      )}
    </>
  )
}
