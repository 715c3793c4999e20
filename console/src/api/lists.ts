// Reads every page of a list, for the views that show or search all of it.

import { type UseQueryResult, useQuery } from '@tanstack/react-query'
import { useSession } from '../session'
import { callNamed, type RequestOf, type ResponseOf } from './client'

const byOffset = (index: number) => ({ Offset: index * 100, Limit: 100 })
const byPage = (index: number) => ({ Page: index + 1, Rp: 200 })

/** For each action: the fields of the response with the items and their total, and the parameters of a page. */
const LISTS = {
  DescribeEtcdDeletedInstances: ['Instances', 'TotalCount', byOffset],
  DescribeEtcdRoles: ['Roles', 'TotalCount', byOffset],
  DescribeEtcdUsers: ['Users', 'TotalCount', byOffset],
  DescribeRoleList: ['List', 'TotalNum', byPage],
  ListGroups: ['GroupInfo', 'TotalNum', byPage],
  ListGroupsForUser: ['GroupInfo', 'TotalNum', byPage],
  ListPolicies: ['List', 'TotalNum', byPage],
} as const

type ListAction = keyof typeof LISTS
type ListRequest<A extends ListAction> = Omit<RequestOf<A>, 'Offset' | 'Limit' | 'Page' | 'Rp'>

/** Returns the last page's response, with the items of all pages. */
export async function callAll<A extends ListAction>(
  action: A,
  request: ListRequest<A>,
  signal?: AbortSignal,
): Promise<ResponseOf<A>> {
  const [field, total, pageAt] = LISTS[action]
  const all: unknown[] = []
  for (let index = 0; ; index++) {
    const page = await callNamed(action, { ...request, ...pageAt(index) }, signal)
    const items = (page[field] ?? []) as unknown[]
    all.push(...items)
    const isLast = items.length === 0 || all.length >= Number(page[total])
    if (isLast) return { ...page, [field]: all } as unknown as ResponseOf<A>
  }
}

export function useReadAll<A extends ListAction>(action: A, request: ListRequest<A>): UseQueryResult<ResponseOf<A>> {
  const session = useSession()
  return useQuery({
    queryKey: [session?.region, action, request, 'all'],
    queryFn: ({ signal }) => callAll(action, request, signal),
    enabled: session !== undefined,
  })
}
