// An instance as people know it: by its name, with the ID below.

import { Link } from '@tanstack/react-router'
import { useReadAll } from '../api/lists'
import { useInstances } from '../api/queries'

/** The names of the region's instances by ID, including the deleted ones that still have backups. */
export function useInstanceNames(): Map<string, string> {
  const deleted = useReadAll('DescribeEtcdDeletedInstances', {}).data?.Instances ?? []
  const present = useInstances().data ?? []
  return new Map([...deleted, ...present].map(({ InstanceId, Name }) => [InstanceId, Name ?? '']))
}

export function InstanceName({ id, name }: { id: string; name: string | null | undefined }) {
  return (
    <div>
      <Link to="/instances/$id" params={{ id }} className={name ? undefined : 'mono'}>
        {name || id}
      </Link>
      {name && <div className="quiet mono small">{id}</div>}
    </div>
  )
}
