// Tasks, newest first. Their steps are asked for when a row is opened.

import { useState } from 'react'
import { useTaskSteps } from '../api/queries'
import type { EtcdTaskInfo } from '../api/types'
import { useT } from '../i18n'
import { Status } from '../ui/Status'
import { Failure, Waiting } from '../ui/States'
import { duration, ExactTime } from '../ui/Time'
import { Scrolling, Table } from '../ui/Table'
import { Button } from '../ui/td'
import { InstanceName } from './InstanceName'
import { Steps } from './Steps'

/** The most rows drawn at first. */
const ROWS = 100

/** With the `names` of instances, the table has a column for them. */
export function TaskTable({ tasks, names }: { tasks: EtcdTaskInfo[]; names?: Map<string, string> }) {
  const t = useT()
  const [open, setOpen] = useState<string>()
  const [all, setAll] = useState(false)
  const rows = all ? tasks : tasks.slice(0, ROWS)
  return (
    <Scrolling label={t('tasks.title')}>
      <Table
        rows={rows}
        id={(task) => task.TaskID}
        below={(task) => open === task.TaskID && <TaskSteps task={task.TaskID} />}
        columns={[
          {
            title: t('column.task'),
            cell: (task) => (
              <>
                {t.word('task', task.TaskType)}
                <div className="quiet mono small">{task.TaskID}</div>
              </>
            ),
          },
          {
            title: t('column.instance'),
            shown: names !== undefined,
            cell: (task) => <InstanceName id={task.ResourceID} name={names?.get(task.ResourceID)} />,
          },
          { title: t('column.state'), cell: (task) => <Status of="state" value={task.LifeState} /> },
          { title: t('column.started'), cell: (task) => <ExactTime at={task.CreatedAt} /> },
          {
            title: t('column.took'),
            cell: (task) =>
              duration(task.CreatedAt, task.LifeState === 'process' ? undefined : task.UpdatedAt, Date.now()),
          },
        ]}
        actions={(task) => (
          <Button
            size="small"
            variant="text"
            aria-expanded={open === task.TaskID}
            onClick={() => setOpen(open === task.TaskID ? undefined : task.TaskID)}
          >
            {t('tasks.steps')}
          </Button>
        )}
      />
      {rows.length < tasks.length && (
        <div className="pages">
          <Button variant="outline" size="small" onClick={() => setAll(true)}>
            {t('tasks.all', { count: tasks.length })}
          </Button>
        </div>
      )}
    </Scrolling>
  )
}

export function TaskSteps({ task }: { task: string }) {
  const steps = useTaskSteps(task, true)
  if (steps.isPending) return <Waiting />
  if (steps.error) return <Failure error={steps.error} />
  return <Steps steps={steps.data} />
}
