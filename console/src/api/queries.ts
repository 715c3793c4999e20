// What the pages read, and how often. Nothing is asked while the tab is hidden.

import { keepPreviousData, useQuery, useQueryClient, type UseQueryResult } from '@tanstack/react-query'
import { useSession } from '../session'
import { call, callNamed, type ActionName, type RequestOf, type ResponseOf } from './client'
import { everyInstance, PAGE, refuseTakenName } from './instances'
import { paced } from './live'
import { within } from './timeouts'
import type { Etcd, EtcdTaskInfo, TaskStepInfo } from './types'

/** Milliseconds between two looks while something is changing, while all is quiet, and where the list is long. */
export const LIVELY = 1500
export const CALM = 5000
const SLOW = 15_000
/** Milliseconds that an accepted change waits for the page to show it, and for its task to be found. */
const REFRESH_WAIT = 1000
const TASK_WAIT = 3000

interface Options {
  enabled?: boolean
  interval?: number | false
  staleTime?: number
  /** Returns the previous response while a changed request is loading. */
  keepsPrevious?: boolean
}

/** A reading action, asked again every `interval` milliseconds. */
export function useRead<A extends ActionName>(
  action: A,
  request: RequestOf<A>,
  { enabled = true, interval = false, staleTime = 0, keepsPrevious = false }: Options = {},
): UseQueryResult<ResponseOf<A>> {
  const session = useSession()
  return useQuery({
    queryKey: [session?.region, action, request],
    queryFn: ({ signal }) => call(action, request, signal),
    enabled: enabled && session !== undefined,
    refetchInterval: interval,
    staleTime,
    ...(keepsPrevious ? { placeholderData: keepPreviousData } : {}),
  })
}

/** The live state of an instance's members. */
export function useMemberStates({ InstanceId, Members }: Etcd): UseQueryResult<ResponseOf<'DescribeEtcdMembers'>> {
  const enabled = (Members?.length ?? 0) > 0
  return useRead('DescribeEtcdMembers', { InstanceId }, { enabled, interval: 3000 })
}

/** Instances that are on their way to another state. */
export function isChanging(status: string): boolean {
  return !['running', 'abnormal', 'isolated', 'hibernated'].includes(status)
}

/** Every instance of the region. */
export function useInstances(): UseQueryResult<Etcd[]> {
  const session = useSession()
  return useQuery({
    queryKey: [session?.region, 'instances'],
    queryFn: ({ signal }) => everyInstance(signal),
    enabled: session !== undefined,
    placeholderData: keepPreviousData,
    refetchInterval: (query) => {
      const instances = query.state.data ?? []
      if (instances.length > 2 * PAGE) return SLOW
      return paced(instances.some((instance) => isChanging(instance.Status)) ? LIVELY : CALM)
    },
  })
}

/** One instance; `null` where there is none. */
export function useInstance(id: string): UseQueryResult<Etcd | null> {
  const session = useSession()
  return useQuery({
    queryKey: [session?.region, 'instance', id],
    queryFn: async ({ signal }) => {
      const answer = await call('DescribeEtcdInstances', { InstanceIds: [id] }, signal)
      return answer.Etcds?.[0] ?? null
    },
    enabled: session !== undefined,
    refetchInterval: (query) => {
      const instance = query.state.data
      if (instance === null) return false
      const unwell = instance?.Members?.some((member) => member.Status !== 'Running')
      return paced(instance && (isChanging(instance.Status) || unwell) ? LIVELY : 3000)
    },
  })
}

export function useHealth(id: string) {
  return useRead('DescribeEtcdHealth', { InstanceId: id }, { interval: 3000 })
}

/** How one instance is, or every one, in a line each. No record changes when a disk fills, so no stream reports it. */
export function useSummaries(id?: string) {
  const read = useRead('DescribeEtcdHealthSummary', id ? { InstanceIds: [id] } : {}, { interval: 2000 })
  // After a failed refresh the last answer is out of date, and must not show an instance as healthy.
  return read.error ? undefined : read.data?.Instances
}

/** What the members of an instance run with. */
export function useConfiguration(id: string) {
  return useRead('DescribeEtcdConfiguration', { InstanceId: id }, { interval: CALM })
}

/** The public address of an instance and its allowed networks. */
export function useInternet(id: string) {
  return useRead('DescribeEtcdInternet', { InstanceId: id }, { interval: CALM })
}

/** Tasks of one instance, or of all, the newest first. */
export async function tasksOf(id?: string, signal?: AbortSignal): Promise<EtcdTaskInfo[]> {
  const filters = id ? { Filters: [{ Name: 'resourceId', Values: [id] }] } : {}
  return (await call('DescribeEtcdTasks', filters, signal)).Tasks ?? []
}

/** The same, kept up to date. */
export function useTasks(id?: string): UseQueryResult<EtcdTaskInfo[]> {
  const session = useSession()
  return useQuery({
    queryKey: [session?.region, 'tasks', id ?? ''],
    queryFn: ({ signal }) => tasksOf(id, signal),
    enabled: session !== undefined,
    refetchInterval: (query) =>
      paced(query.state.data?.some((task) => task.LifeState === 'process') ? LIVELY : CALM),
  })
}

/** The steps of a creation, asked until they have ended. */
export function useCreation(id: string, enabled: boolean): UseQueryResult<TaskStepInfo[]> {
  const session = useSession()
  return useQuery({
    queryKey: [session?.region, 'creation', id],
    queryFn: async ({ signal }) => (await call('DescribeEtcdCreatingProgress', { InstanceId: id }, signal)).Steps ?? [],
    enabled: enabled && session !== undefined,
    refetchInterval: (query) =>
      query.state.data?.every((step) => step.LifeState === 'success' || step.LifeState === 'failed') ? false : paced(500),
  })
}

/** The steps of a task, asked until all are passed, or for as long as it is `open`: a step that failed is tried again. */
export function useTaskSteps(task: string, enabled: boolean, open = false): UseQueryResult<TaskStepInfo[]> {
  const session = useSession()
  return useQuery({
    queryKey: [session?.region, 'steps', task],
    queryFn: async ({ signal }) => (await call('DescribeEtcdTaskSteps', { TaskID: task }, signal)).Steps ?? [],
    enabled: enabled && session !== undefined,
    refetchInterval: (query) =>
      !open && query.state.data?.every((step) => ['success', 'failed'].includes(step.LifeState)) ? false : paced(1000),
  })
}

/** Refreshes the page after a change. The wait is short, so that a slow read cannot keep a dialog open. */
export function useRefresh(): () => Promise<void> {
  const queries = useQueryClient()
  return () => within(REFRESH_WAIT, queries.invalidateQueries())
}

async function sendChange(action: string, request: unknown): Promise<Record<string, unknown>> {
  await refuseTakenName(action, request)
  return callNamed(action, request)
}

/** Sends changes, and has everything on the page looked at again. */
export function useChange() {
  const refresh = useRefresh()
  return async (action: string, request: unknown): Promise<Record<string, unknown>> => {
    const answer = await sendChange(action, request)
    await refresh()
    return answer
  }
}

/** The ID of the task that a change began. Undefined if it needed none, and null if the tasks could not be read. */
export type BegunTask = string | null | undefined

/** What came of a change that the server accepted. */
export interface Accepted {
  answer: Record<string, unknown>
  task?: BegunTask
}

/** Never fails, because the change was accepted and its response may hold a secret. */
async function newTask(id: string, before: string[]): Promise<BegunTask> {
  const after = await within(TASK_WAIT, tasksOf(id)).catch(() => undefined)
  return after ? after.find((task) => !before.includes(task.TaskID))?.TaskID : null
}

/** Sends a change of the instance `id`, and finds the task that was begun for it. */
export function useBegin() {
  const refresh = useRefresh()
  return async (action: string, request: unknown, id?: string): Promise<Accepted> => {
    const before = id ? (await tasksOf(id)).map((task) => task.TaskID) : []
    const answer = await sendChange(action, request)
    const [task] = await Promise.all([id ? newTask(id, before) : undefined, refresh()])
    return { answer, task }
  }
}

/** The state of an instance's WAL archive. */
export function useArchive(id: string) {
  return useRead('DescribeEtcdArchive', { InstanceId: id }, { interval: 3000 })
}
