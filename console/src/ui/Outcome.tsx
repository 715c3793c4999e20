// What came of a change that was accepted: it is done when its task is, and not before.

import { type BegunTask, useInstance, useRead, useTasks, useTaskSteps } from '../api/queries'
import type { EtcdTaskInfo } from '../api/types'
import { format, useT } from '../i18n'
import { Alert } from './Notice'
import { Prose } from './Prose'
import { duration } from './Time'

interface Props {
  /** The instance; absent where the change was of none. */
  id?: string
  task?: BegunTask
}

export function Outcome({ id, task }: Props) {
  const t = useT()
  if (task === null) return <Alert theme="info" role="status" message={t('outcome.accepted')} />
  if (!id || !task) return <Alert theme="success" role="status" message={t('outcome.applied')} />
  return <TaskOutcome key={task} id={id} task={task} />
}

function TaskOutcome({ id, task }: { id: string; task: string }) {
  const t = useT()
  const changes = useTasks(id).data?.filter((known) => known.TaskID === task || known.TaskType !== 'create_snapshot')
  const found = changes?.find((known) => known.TaskID === task)
  const state = found?.LifeState
  const steps = useTaskSteps(task, true, state === undefined || state === 'process').data ?? []
  // A result describes the present, so a later change may have made it untrue.
  if (found && state === 'done') return found === changes?.[0] && <Result task={found} />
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

function Result({ task }: { task: EtcdTaskInfo }) {
  const t = useT()
  const instance = useInstance(task.ResourceID).data
  // The list of members may be older than the end of the task, but the desired size is not.
  const isResize = task.TaskType === 'resize_instance'
  const size = useRead('DescribeEtcdConfiguration', { InstanceId: task.ResourceID }, { enabled: isResize }).data?.Size
  if (!instance) return null

  const count = size ?? instance.Members?.length ?? 0
  const kind = isResize && count === 1 ? 'oneMember' : task.TaskType
  const text = t.word('result', kind)
  const result =
    text === kind
      ? t('result.other', { task: t.word('task', kind) })
      : format(text, { name: instance.Name, version: instance.Version.replace(/^v/, ''), count })
  const message = t('outcome.done', { result, duration: duration(task.CreatedAt, task.UpdatedAt, 0) })
  return <Alert theme="success" role="status" message={message} />
}
