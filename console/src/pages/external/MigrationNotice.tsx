import { Link } from '@tanstack/react-router'
import { useT } from '../../i18n'
import { Alert } from '../../ui/Notice'
import { useShownInstance } from '../instance/context'
import { useOpenMigration } from './useMigration'

/** Shown above every tab of an instance that is being migrated. */
export function MigrationNotice() {
  const t = useT()
  const instance = useShownInstance()
  const state = useOpenMigration(instance)
  if (!state) return null
  return (
    <Alert
      theme="info"
      message={t('migration.notice', { state: t.word('migration', state) })}
      operation={
        <Link to="/instances/$id/configuration" params={{ id: instance.InstanceId }}>
          {t('migration.show')}
        </Link>
      }
    />
  )
}
