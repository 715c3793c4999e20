import { useEffect, useState } from 'react'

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
    import('./codemirror').then(
      (module) => {
        loaded = module
        setResult(module)
      },
      () => setResult(null),
    )
  }, [isNeeded])
  return result
}
