// What came of a change that was accepted: it is done when its task is, and not before.

import { useTasks, useTaskSteps } from '../api/queries'
import { useT } from '../i18n'
import { Alert } from './Notice'
import { Prose } from './Prose'

interface Props {
  /** The instance; absent where the change was of none. */
  id?: string
  /** The task that was begun for it; absent where none had to be. */
  task?: string
}

export function Outcome({ id, task }: Props) {
  const t = useT()
  if (!id || !task) return <Alert theme="success" role="status" message={t('outcome.applied')} />
  return <TaskOutcome key={task} id={id} task={task} />
}

function TaskOutcome({ id, task }: { id: string; task: string }) {
  const t = useT()
  const state = useTasks(id).data?.find((known) => known.TaskID === task)?.LifeState
  const steps = useTaskSteps(task, true, state === undefined || state === 'process').data ?? []
  if (state === 'done') return <Alert theme="success" role="status" message={t('outcome.done')} />
  const trouble = steps.findLast((step) => step.FailedMsg)
  if (state === 'failed') {
    return <Alert theme="error" role="alert" message={<Prose text={t('outcome.failed', { reason: trouble?.FailedMsg ?? '' })} />} />
  }
  const now = trouble ?? steps.find((step) => step.LifeState === 'running')
  const step = now ? t.word('step', now.Step) : ''
  return trouble ? (
    <Alert theme="warning" role="status" message={<Prose text={t('outcome.waits', { step, reason: trouble.FailedMsg ?? '' })} />} />
  ) : (
    <Alert theme="info" role="status" message={t(step ? 'outcome.process' : 'outcome.started', { step })} />
  )
}
