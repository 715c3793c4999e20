// Things to take along: values, code, files.

import { type ReactNode, useEffect, useState } from 'react'
import { useT } from '../i18n'
import { RowButton } from './td'

/** The clipboard, or what is left of it where the page is not in a secure context. */
async function copy(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text)
    return true
  } catch {
    return false
  }
}

interface CopyProps {
  text: string
  label?: string
  words?: string
  onCopied?: () => void
}

/** `label` names the text for screen readers. `words` replace "Copy". */
export function CopyButton({ text, label, words: idle, onCopied }: CopyProps) {
  const t = useT()
  const [done, setDone] = useState<boolean>()
  useEffect(() => {
    if (done === undefined) return
    const timer = setTimeout(() => setDone(undefined), 1500)
    return () => clearTimeout(timer)
  }, [done])
  const take = async () => {
    const isCopied = await copy(text)
    setDone(isCopied)
    if (isCopied) onCopied?.()
  }
  const words = done === undefined ? (idle ?? t('common.copy')) : t(done ? 'common.copied' : 'common.notCopied')
  return (
    <RowButton
      className="copy"
      aria-label={label ? `${words}: ${label}` : words}
      onClick={take}
    >
      {words}
    </RowButton>
  )
}

/** A value that is often pasted elsewhere. */
export function Copyable({ text, onCopied }: Pick<CopyProps, 'text' | 'onCopied'>) {
  return (
    <span className="copyable">
      <span className="mono">{text}</span>
      <CopyButton text={text} label={text} onCopied={onCopied} />
    </span>
  )
}

/** `children` are shown in place of the code, which is still what is copied. */
export function Code({ code, label, children }: { code: string; label: string; children?: ReactNode }) {
  return (
    <div className="code">
      <pre tabIndex={0} aria-label={label}>
        <code>{children ?? code}</code>
      </pre>
      <CopyButton text={code} label={label} />
    </div>
  )
}

/** Saves a blob, or a PEM text, as a file. */
export function download(name: string, content: string | Blob): void {
  const blob = typeof content === 'string' ? new Blob([content], { type: 'application/x-pem-file' }) : content
  const url = URL.createObjectURL(blob)
  const link = document.createElement('a')
  link.href = url
  link.download = name
  link.click()
  // The browser has its own hold on the blob once the download has begun.
  setTimeout(() => URL.revokeObjectURL(url), 10_000)
}
