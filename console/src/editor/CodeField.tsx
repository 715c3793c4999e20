// A field for a value, with highlighting. It is a plain text field if the editor cannot be loaded.

import { useEffect, useEffectEvent, useLayoutEffect, useRef } from 'react'
import { flushSync } from 'react-dom'
import type { Control } from '../ui/Field'
import { Textarea } from '../ui/Input'
import { Waiting } from '../ui/States'
import type { Editor } from './codemirror'
import { syntaxOf } from './syntax'
import { useCodeMirror } from './useCodeMirror'

interface Props {
  control: Control
  /** The field's label and hint. An ID cannot refer to them from the editor's shadow root. */
  label: string
  hint: string | undefined
  /** The editor reads it once, and then owns the text. */
  value: string
  onChange: (value: string) => void
  takesFocus: boolean
}

export function CodeField({ control, label, hint = '', value, onChange, takesFocus }: Props) {
  const codeMirror = useCodeMirror()
  const host = useRef<HTMLDivElement>(null)
  const editor = useRef<Editor>(undefined)
  // An edit is not a React event. Without the flush, a Save or Back right after it could see the previous text.
  const report = useEffectEvent((text: string) => flushSync(() => onChange(text)))
  const create = useEffectEvent(() => host.current && codeMirror?.createEditor(host.current, value, report))
  useLayoutEffect(() => {
    if (!codeMirror) return
    editor.current = create() ?? undefined
    return () => editor.current?.destroy()
  }, [codeMirror])

  const syntax = syntaxOf(value)
  const isInvalid = control['aria-invalid'] === true
  useLayoutEffect(() => {
    const attributes = { 'aria-label': label, 'aria-description': hint, 'aria-invalid': `${isInvalid}`, tabindex: '0' }
    if (codeMirror) editor.current?.configure({ syntax, attributes })
  }, [codeMirror, syntax, label, hint, isInvalid])

  // This runs after the dialog has opened and placed the focus.
  useEffect(() => {
    if (codeMirror && takesFocus) editor.current?.focus()
  }, [codeMirror, takesFocus])

  if (codeMirror === null) {
    return <Textarea {...control} className="mono" value={value} onChange={onChange} spellCheck={false} />
  }
  return (
    <div ref={host} className={isInvalid ? 'input input-error code-field' : 'input code-field'}>
      {!codeMirror && <Waiting />}
    </div>
  )
}
