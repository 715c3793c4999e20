import { useEffect, useState } from 'react'
import { REQUEST_TIMEOUT, within } from '../api/timeouts'

type CodeMirror = typeof import('./codemirror')

let loaded: CodeMirror | undefined

/**
 * Loads the editor's file once it is needed. Returns `undefined` until then, and `null` if the file is unavailable,
 * as it can be after an upgrade of the server.
 */
export function useCodeMirror(isNeeded = true): CodeMirror | null | undefined {
  const [result, setResult] = useState<CodeMirror | null | undefined>(loaded)
  useEffect(() => {
    if (!isNeeded) return
    within(REQUEST_TIMEOUT, import('./codemirror')).then(
      (module) => {
        loaded ??= module
        setResult(module ?? null)
      },
      () => setResult(null),
    )
  }, [isNeeded])
  return result
}
