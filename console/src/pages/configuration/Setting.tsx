// One row of the Configuration tab: a setting's current value, and the dialog that changes it.

import { createContext, type ReactNode, useContext, useId, useState } from 'react'
import { call, type ResponseOf } from '../../api/client'
import type { BegunTask } from '../../api/queries'
import type { Etcd } from '../../api/types'
import { useOpened } from '../../drafts'
import { useT } from '../../i18n'
import { FormDialog } from '../../ui/FormDialog'
import { Outcome } from '../../ui/Outcome'
import { Button } from '../../ui/td'
import { type Form, useForm } from '../../ui/useForm'
import type { Needs } from '../../ui/usePermit'
import { type Subject, useUnchanged } from '../../ui/useUnchanged'
import { useShownInstance } from '../instance/context'

export type Config = ResponseOf<'DescribeEtcdConfiguration'>

export interface State {
  instance: Etcd
  /** Undefined if it could not be read. */
  config: Config | undefined
}

export function SettingGroup({ title, children }: { title: string; children: ReactNode }) {
  const id = useId()
  return (
    <section className="card" aria-labelledby={id}>
      <h2 id={id}>{title}</h2>
      {children}
    </section>
  )
}

interface Editing {
  title: string
  close: () => void
  accept: (task: BegunTask) => void
}

const EditingContext = createContext<Editing | undefined>(undefined)

interface SettingProps {
  title: string
  /** Undefined is shown as "Unknown", never as a default. */
  value: ReactNode
  /** A second, quieter line. */
  note?: ReactNode
  /** The button's text, "Edit" by default. */
  action?: string
  /** A component that renders an `Editor`. It is mounted only while open, so it always starts from the current value. */
  editor?: ReactNode
  /** The action that the editor calls. */
  needs?: Needs
  /** Omits "Change applied", for a change that has no task but takes effect later. */
  silent?: boolean
}

export function Setting({ title, value, note, action, editor, needs, silent = false }: SettingProps) {
  const t = useT()
  const id = useId()
  const { InstanceId } = useShownInstance()
  const [open, setOpen] = useOpened(`setting ${title}`, false)
  const [accepted, setAccepted] = useState<{ task: BegunTask }>()
  const edit = () => {
    setAccepted(undefined)
    setOpen(true)
  }
  return (
    <fieldset className="setting" aria-labelledby={id}>
      <h3 id={id}>{title}</h3>
      <div className="setting-value">
        <div data-value>{value ?? t('configuration.unknown')}</div>
        {note && <div className="quiet small">{note}</div>}
        {accepted && !silent && <Outcome id={InstanceId} task={accepted.task} />}
      </div>
      {editor && (
        <Button
          needs={needs}
          size="small"
          variant="outline"
          aria-describedby={id}
          aria-haspopup="dialog"
          onClick={edit}
        >
          {action ?? t('configuration.edit')}
        </Button>
      )}
      {open && (
        <EditingContext value={{ title, close: () => setOpen(false), accept: (task) => setAccepted({ task }) }}>
          {editor}
        </EditingContext>
      )}
    </fieldset>
  )
}

interface EditorProps<T> {
  /** The API action, and its parameters other than `InstanceId`. */
  action: string
  request?: Record<string, unknown>
  /** Needed if the request replaces more than the user may have touched, such as a whole list. */
  subject?: Subject<T>
  /** The setting's title by default. */
  title?: string
  hint: string
  submit?: string
  disabled?: boolean
  danger?: boolean
  /** Another button, shown before the one that submits. */
  secondary?: (form: Form) => ReactNode
  children?: (form: Form) => ReactNode
}

/** The dialog of a `Setting`. It closes when the server accepts the change, and the row then shows the progress. */
export function Editor<T>(props: EditorProps<T>) {
  const { action, request, subject, title, hint, submit, disabled, danger, secondary, children } = props
  const t = useT()
  const editing = useContext(EditingContext)
  if (!editing) throw new Error('an Editor must be inside a Setting')
  const { InstanceId } = useShownInstance()
  const unchecked = useForm(action, { InstanceId, ...request }, (_answer, task) => editing.accept(task))
  const [form, notice] = useUnchanged(unchecked, subject)
  return (
    <FormDialog
      title={title ?? editing.title}
      form={form}
      submit={submit ?? t('form.apply')}
      disabled={disabled}
      danger={danger}
      secondary={secondary?.(form)}
      onClose={editing.close}
    >
      <p className="quiet">{hint}</p>
      {children?.(form)}
      {notice}
    </FormDialog>
  )
}

/** The part of the configuration that `select` returns, as the subject of an `Editor`. */
export function useConfigSubject<T>(
  config: Config,
  select: (config: Config) => T,
  show: (present: T) => void,
): Subject<T> {
  const { InstanceId } = useShownInstance()
  const read = async () => select(await call('DescribeEtcdConfiguration', { InstanceId }))
  return { opened: select(config), read, show }
}

/** Returns "On" or "Off", or undefined if the state is not known. */
export function useOnOff(on: boolean | null | undefined): string | undefined {
  const t = useT()
  return on === null || on === undefined ? undefined : t(on ? 'configuration.on' : 'configuration.off')
}
