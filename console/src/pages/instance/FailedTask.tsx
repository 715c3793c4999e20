// The last change, where it failed: it stays in sight until it is acknowledged in this browser, or another follows.

import { useState } from 'react'
import { useTasks, useTaskSteps } from '../../api/queries'
import { useT } from '../../i18n'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Button } from '../../ui/td'

function stored(key: string): string | null {
  try {
    return localStorage.getItem(key)
  } catch {
    return null
  }
}

export function FailedTask({ id }: { id: string }) {
  const t = useT()
  const key = `cetcd.acknowledged.${id}`
  const [acknowledged, setAcknowledged] = useState(() => stored(key))
  const last = useTasks(id).data?.find((task) => task.TaskType !== 'create_snapshot')
  const failed = last?.LifeState === 'failed' && last.TaskID !== acknowledged ? last : undefined
  const steps = useTaskSteps(failed?.TaskID ?? '', failed !== undefined).data
  if (!failed) return null
  const acknowledge = () => {
    setAcknowledged(failed.TaskID)
    try {
      localStorage.setItem(key, failed.TaskID)
    } catch {
      // It holds for this visit.
    }
  }
  return (
    <Alert
      theme="error"
      role="alert"
      message={
        <>
          <strong>{t('failed.title', { task: t.word('task', failed.TaskType) })}</strong>
          <div>
            <Prose text={steps?.findLast((step) => step.FailedMsg)?.FailedMsg} />
          </div>
        </>
      }
      operation={
        <Button size="small" variant="outline" onClick={acknowledge}>
          {t('failed.acknowledge')}
        </Button>
      }
    />
  )
}
