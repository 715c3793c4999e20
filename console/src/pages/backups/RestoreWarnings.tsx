// The warnings in the response to a restore or an attach. The server sends them only once, and the dialog that asked
// may already be gone, so the tab keeps them above the instance until they are dismissed.

import { useSyncExternalStore } from 'react'
import { useInstance } from '../../api/queries'
import { useT } from '../../i18n'
import { currentSession } from '../../session'
import { CopyButton } from '../../ui/Copy'
import { splitCode } from '../../ui/inlineCode'
import { Alert } from '../../ui/Notice'
import { Prose } from '../../ui/Prose'
import { Button } from '../../ui/td'
import { isExternal } from '../external/external'
import { capitalized } from '../health'
import { useBackups } from '../snapshots/backups'

const listeners = new Set<() => void>()
/** Lists of warnings as JSON. Session storage has a copy, which survives a reload. */
const kept = new Map<string, string>()

const keyOf = (id: string) => `cetcd.restored.${currentSession()?.secretId}.${id}`

export function keepWarnings(id: string, warnings: string[]): void {
  const json = JSON.stringify(warnings)
  kept.set(keyOf(id), json)
  try {
    sessionStorage.setItem(keyOf(id), json)
  } catch {
    // They are shown until the next reload.
  }
  for (const listener of listeners) listener()
}

function read(id: string): string {
  try {
    return kept.get(keyOf(id)) ?? sessionStorage.getItem(keyOf(id)) ?? '[]'
  } catch {
    return '[]'
  }
}

function listen(listener: () => void): () => void {
  listeners.add(listener)
  return () => listeners.delete(listener)
}

const commandsIn = (text: string) => splitCode(text).filter((part, at) => at % 2 === 1 && part.startsWith('cetcd '))

export function RestoreWarnings({ id }: { id: string }) {
  const t = useT()
  const warnings = JSON.parse(useSyncExternalStore(listen, () => read(id))) as string[]
  const instance = useInstance(id).data
  if (warnings.length === 0) return null
  const commands = warnings.flatMap(commandsIn)
  const message = (
    <section aria-labelledby="restore-warnings">
      <h2 id="restore-warnings">{t(instance && isExternal(instance) ? 'external.warnings' : 'restore.warnings')}</h2>
      <ul className="bullets">
        {warnings.map((text) => (
          <li key={text}>
            <Prose text={capitalized(text)} />
          </li>
        ))}
      </ul>
    </section>
  )
  const buttons = (
    <div className="inline">
      <Button size="small" variant="outline" onClick={() => keepWarnings(id, [])}>
        {t('restore.dismiss')}
      </Button>
      <CopyButton text={warnings.join('\n')} words={t('restore.copyWarnings')} />
      {commands.length > 0 && <CopyButton text={commands.join('\n')} words={t('restore.copyCommands')} />}
    </div>
  )
  return <Alert theme="warning" role="status" message={message} operation={buttons} />
}

/** What a recent restore found while it ran. The server keeps these notes for a week. */
export function RestoreNotes({ id }: { id: string }) {
  const t = useT()
  const notes = useBackups(id).data?.restoreNotes ?? []
  if (notes.length === 0) return null
  const message = (
    <section aria-labelledby="restore-notes">
      <h2 id="restore-notes">{t('snapshots.restoreNotes')}</h2>
      <ul className="bullets">
        {notes.map((text) => (
          <li key={text}>
            <Prose text={capitalized(text)} />
          </li>
        ))}
      </ul>
    </section>
  )
  return <Alert theme="warning" role="status" message={message} />
}
