// Every view has an address. Do not load views lazily: after an upgrade, an open page would mix the files of two versions.

import {
  createRootRoute,
  createRoute,
  createRouter,
  Outlet,
  redirect,
} from '@tanstack/react-router'
import { BASE } from './api/base'
import type { ListSearch } from './pages/match'
import { RANGES } from './pages/instance/ranges'
import { InstancesPage } from './pages/InstancesPage'
import { SignInPage } from './pages/SignInPage'
import { AuditPage } from './pages/AuditPage'
import { Backups } from './pages/backups/Backups'
import { ConnectPage } from './pages/connect/ConnectPage'
import { CreatePage } from './pages/create/CreatePage'
import { ExplorerPage } from './pages/explorer/ExplorerPage'
import { Access } from './pages/instance/Access'
import { Configuration } from './pages/instance/Configuration'
import { Events } from './pages/instance/Events'
import { InstancePage } from './pages/instance/InstancePage'
import { InstanceTasks } from './pages/instance/InstanceTasks'
import { Keys } from './pages/instance/Keys'
import { Logs } from './pages/instance/Logs'
import { Metrics } from './pages/instance/Metrics'
import { Overview } from './pages/instance/Overview'
import { Space } from './pages/instance/Space'
import { Changes } from './pages/history/Changes'
import { Load } from './pages/load/Load'
import { DevicePage } from './pages/signIn/DevicePage'
import { TasksPage } from './pages/TasksPage'
import { UsersPage } from './pages/users/UsersPage'
import { currentSession, whySignedOut } from './session'
import { Broken, NotFound } from './ui/Broken'
import { Shell } from './ui/Shell'
import { Waiting } from './ui/States'

/** A parameter of the address. The router parses digits as a number. */
const textOf = (value: unknown) => (value ? String(value) : undefined)

const root = createRootRoute({ component: Outlet, notFoundComponent: NotFound })

const signIn = createRoute({
  getParentRoute: () => root,
  path: '/sign-in',
  component: SignInPage,
  validateSearch: (search): { next?: string } => {
    // Only addresses of this page: `//elsewhere` is another site. An omitted `next` would keep its raw value.
    const next = search['next']
    return { next: typeof next === 'string' && /^\/(?![/\\\s]|sign-in)/.test(next) ? next : undefined }
  },
})

const shell = createRoute({
  getParentRoute: () => root,
  id: 'shell',
  component: Shell,
  // Also runs when a session ends, because that invalidates the router.
  beforeLoad: ({ location }) => {
    if (currentSession()) return
    const returns = location.pathname !== '/' && !['left', 'unconfirmed'].includes(whySignedOut())
    throw redirect({ to: '/sign-in', search: returns ? { next: location.href } : {} })
  },
})

const home = createRoute({
  getParentRoute: () => shell,
  path: '/',
  beforeLoad: () => {
    throw redirect({ to: '/instances' })
  },
})

const instances = createRoute({
  getParentRoute: () => shell,
  path: '/instances',
  component: InstancesPage,
  validateSearch: (search): ListSearch => {
    const text = (name: string) => (typeof search[name] === 'string' && search[name] ? { [name]: search[name] } : {})
    return { ...text('q'), ...text('status'), ...text('vpc'), ...text('health'), ...text('order') }
  },
})

const create = createRoute({
  getParentRoute: () => shell,
  path: '/instances/new',
  component: CreatePage,
})

const instance = createRoute({
  getParentRoute: () => shell,
  path: '/instances/$id',
  component: InstancePage,
})

const overview = createRoute({
  getParentRoute: () => instance,
  path: '/',
  component: Overview,
})

const connect = createRoute({
  getParentRoute: () => instance,
  path: 'connect',
  component: ConnectPage,
})

const metrics = createRoute({
  getParentRoute: () => instance,
  path: 'metrics',
  component: Metrics,
  validateSearch: (search): { range?: string } => {
    const range = RANGES.find(({ name }) => name === search['range'])?.name
    return range ? { range } : {}
  },
})

const changes = createRoute({
  getParentRoute: () => instance,
  path: 'changes',
  component: Changes,
  validateSearch: (search): { prefix?: string; deletions?: boolean; large?: boolean } => ({
    prefix: textOf(search['prefix']),
    deletions: String(search['deletions']) === 'true' || undefined,
    large: String(search['large']) === 'true' || undefined,
  }),
})

const load = createRoute({
  getParentRoute: () => instance,
  path: 'load',
  component: Load,
})

const configuration = createRoute({
  getParentRoute: () => instance,
  path: 'configuration',
  component: Configuration,
})

const access = createRoute({
  getParentRoute: () => instance,
  path: 'access',
  component: Access,
})

const space = createRoute({
  getParentRoute: () => instance,
  path: 'space',
  component: Space,
})

const keys = createRoute({
  getParentRoute: () => instance,
  path: 'keys',
  component: Keys,
  validateSearch: (search): { prefix?: string; contains?: string; key?: string } => {
    const text = (name: string) => (typeof search[name] === 'string' && search[name] ? { [name]: search[name] } : {})
    const contains = typeof search['contains'] === 'string' ? { contains: search['contains'] } : {}
    return { ...text('prefix'), ...contains, ...text('key') }
  },
})

const events = createRoute({
  getParentRoute: () => instance,
  path: 'events',
  component: Events,
  validateSearch: (search): { level?: string } =>
    typeof search['level'] === 'string' && search['level'] ? { level: search['level'] } : {},
})

const logs = createRoute({
  getParentRoute: () => instance,
  path: 'logs',
  component: Logs,
})

const backups = createRoute({
  getParentRoute: () => instance,
  path: 'backups',
  component: Backups,
})

const instanceTasks = createRoute({
  getParentRoute: () => instance,
  path: 'tasks',
  component: InstanceTasks,
})

const tasks = createRoute({
  getParentRoute: () => shell,
  path: '/tasks',
  component: TasksPage,
})

const audit = createRoute({
  getParentRoute: () => shell,
  path: '/audit',
  component: AuditPage,
  validateSearch: (search): { instance?: string; user?: string; action?: string; key?: string; changes?: boolean } => ({
    instance: textOf(search['instance']),
    user: textOf(search['user']),
    action: textOf(search['action']),
    key: textOf(search['key']),
    // Only changes are listed unless this is false.
    changes: String(search['changes']) === 'false' ? false : undefined,
  }),
})

const device = createRoute({
  getParentRoute: () => shell,
  path: '/device',
  component: DevicePage,
  validateSearch: (search): { code?: string } => ({ code: textOf(search['code']) }),
})

const users = createRoute({
  getParentRoute: () => shell,
  path: '/users',
  component: UsersPage,
})

const explorer = createRoute({
  getParentRoute: () => shell,
  path: '/explorer',
  component: ExplorerPage,
})

const explorerAction = createRoute({
  getParentRoute: () => shell,
  path: '/explorer/$action',
  component: ExplorerPage,
})

const tree = root.addChildren([
  signIn,
  shell.addChildren([
    home,
    instances,
    create,
    instance.addChildren([overview, connect, metrics, changes, load, configuration, access, keys, space, backups, instanceTasks, events, logs]),
    tasks,
    audit,
    device,
    users,
    explorer,
    explorerAction,
  ]),
])

export function createConsoleRouter() {
  return createRouter({
    routeTree: tree,
    basepath: BASE,
    defaultPreload: 'intent',
    defaultPendingComponent: Waiting,
    defaultErrorComponent: Broken,
    scrollRestoration: true,
  })
}

declare module '@tanstack/react-router' {
  interface Register {
    router: ReturnType<typeof createConsoleRouter>
  }
}
