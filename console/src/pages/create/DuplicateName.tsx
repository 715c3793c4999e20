import { Link } from '@tanstack/react-router'
import { useInstances } from '../../api/queries'
import { useT } from '../../i18n'
import { Alert } from '../../ui/Notice'

/** Warns if an instance in this region already has the name. The API allows that, but it is rarely intended. */
export function DuplicateName({ name }: { name: string }) {
  const t = useT()
  const existing = useInstances().data?.filter((instance) => instance.Name === name.trim()) ?? []
  if (existing.length === 0) return null
  return (
    <Alert
      theme="warning"
      role="status"
      message={t('create.duplicate', { name: name.trim() })}
      operation={
        <div className="inline">
          {existing.map(({ InstanceId: id }) => (
            <Link key={id} to="/instances/$id" params={{ id }} className="mono">
              {id}
            </Link>
          ))}
        </div>
      }
    />
  )
}
